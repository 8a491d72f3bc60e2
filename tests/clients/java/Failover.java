// The scenario of tests/clients/README.md with jetcd.
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Supplier;

public class Failover {
  static final ByteSequence COUNTER = bytes("counter"), LEASED = bytes("leased"), LOCK = bytes("lock");

  static ByteSequence bytes(Object value) {
    return ByteSequence.from(value.toString().getBytes());
  }

  static void expect(boolean holds, String what) {
    if (!holds) throw new AssertionError("expected " + what);
  }

  static <T> T retry(Supplier<Future<T>> action) throws Exception {
    for (int attempt = 0; attempt < 300; attempt++) {
      try {
        return action.get().get();
      } catch (ExecutionException error) {
        System.err.println("retrying after " + error.getCause());
        Thread.sleep(100);
      }
    }
    return action.get().get();
  }

  static void run(Client client) throws Exception {
    KV kv = client.getKVClient();
    var leases = client.getLeaseClient();
    var locks = client.getLockClient();
    long start = kv.put(COUNTER, bytes(0)).get().getHeader().getRevision() + 1;
    var events = new LinkedBlockingQueue<WatchEvent>();
    var options = WatchOption.builder().withRevision(start).withPrevKV(true).build();
    client.getWatchClient().watch(COUNTER, options, response -> events.addAll(response.getEvents()));

    long owner = leases.grant(600).get().getID(), rival = leases.grant(600).get().getID();
    kv.put(LEASED, bytes("yes"), PutOption.builder().withLeaseId(owner).build()).get();
    ByteSequence lockKey = locks.lock(LOCK, owner).get().getKey();
    var rivalLocked = new FutureTask<>(() -> retry(() -> locks.lock(LOCK, rival)));
    new Thread(rivalLocked).start();
    while (kv.get(LOCK, GetOption.builder().isPrefix(true).build()).get().getCount() < 2) {
      Thread.sleep(10);
    }

    var input = new BufferedReader(new InputStreamReader(System.in));
    for (int number = 1; number == 1 || input.readLine() != null; number++) {
      ByteSequence previous = bytes(number - 1), value = bytes(number);
      retry(() -> kv.txn().If(new Cmp(COUNTER, Cmp.Op.EQUAL, CmpTarget.value(previous)))
          .Then(Op.put(COUNTER, value, PutOption.DEFAULT)).commit());
      expect(retry(() -> kv.get(COUNTER)).getKvs().get(0).getValue().equals(value), "the new value");
      WatchEvent event = events.take();
      expect(event.getKeyValue().getValue().equals(value)
          && event.getPrevKV().getValue().equals(previous), "exactly the next event");
      expect(retry(() -> leases.keepAliveOnce(owner)).getTTL() == 600, "a renewal");
      expect(retry(() -> kv.get(LEASED)).getCount() == 1, "the leased key");
      expect(!rivalLocked.isDone(), "the rival to wait");
      System.out.println("ok");
    }

    locks.unlock(lockKey).get();
    rivalLocked.get();
    leases.revoke(owner).get();
    leases.revoke(rival).get();
  }

  public static void main(String[] addresses) throws Exception {
    var urls = Arrays.stream(addresses).map(address -> "http://" + address).toArray(String[]::new);
    try (Client client = Client.builder().endpoints(urls).build()) {
      run(client);
    }
    System.exit(0); // jetcd leaves threads running
  }
}
