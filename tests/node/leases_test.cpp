// Goal: the leader ends a lease after its TTL or on request, and confirms each keep-alive.
// Method: the parts run on a PartFixture, without a Node.
#include "node/leases/leases.hpp"

#include "part_testing.hpp"

namespace kvstore::node::leases_test {
namespace {

// A leader with lease 7, whose TTL is 400 ms.
struct LeaseFixture : PartFixture {
  Reads reads{ctx};
  LeaderCheck leader{ctx, reads, forwarder, held};
  Leases leases{ctx, proposer, leader, forwarder, held};

  LeaseFixture() {
    lead();
    reads.on_applied();
    leases.maybe_begin_leading();
    leases.on_applied({.changes = {{.id = 7, .generation = 1, .ttl_ms = 400}}});
  }
  Code keepalive() {
    leases.keepalive(call(R"({"id":7})"));
    run_posted();
    CHECK(ends.controls.empty());  // not before the read round
    reads.request_index();
    reads.on_index(ctx.output().reads.back());
    run_posted();
    return outcome().code;
  }
};

TEST_CASE_FIXTURE(LeaseFixture, "Leases: a keep-alive restarts the TTL until the end is proposed") {
  leases.expire(advance(400));
  CHECK(keepalive() == Code::kOk);
  leases.expire(advance(400));
  CHECK(uncommitted() == 0);
  leases.expire(advance(1));
  CHECK(uncommitted() == 1);
  CHECK(keepalive() == Code::kNotFound);
}

TEST_CASE_FIXTURE(LeaseFixture, "Leases: a revocation continues until no key is left") {
  leases.revoke(call(R"({"id":7})"));
  kv::OpResult batch;
  batch.count = 3;
  batch.more = true;
  commit(batch);
  CHECK(ends.controls.empty());
  batch.more = false;
  commit(batch);
  CHECK(response()["deleted"] == 6);
}

}  // namespace
}  // namespace kvstore::node::leases_test
