"""Goal: a program can supply TLS from memory, its own connections, and a logger.

Method: each program reaches a node with TLS only through its hook.  The node restarts under a view.
"""
from harness import Cluster, Program, free_port
from languages import build, environment

from harness.pki import Pki


def check(language, code):
    with Cluster(pki=Pki()) as cluster:
        code = code.replace("AUTHORITY", (cluster.tls / "ca.crt").read_text()).replace("PORT", str(cluster[0].http_port))
        command = build(language, code, cluster.dir / "program")
        with Program(command, env=environment(SERVER=f"127.0.0.1:{free_port()}")) as program:
            assert "ready" in iter(program.receive, None)
            cluster[0].restart()
            for news in "is disconnected", "has resumed":
                assert any(news in line for line in iter(program.receive, None))


def test_python():
    check("python", """
import logging, socket, ssl, sys, kvstore
logging.basicConfig(level="INFO", stream=sys.stdout)
kv = kvstore.Client(tls=ssl.create_default_context(cadata='''AUTHORITY'''), connect=lambda address: socket.create_connection((address[0], PORT)))
with kv.view("a") as view:
    kv.put("a", "")
    for _ in filter(None, view.updates()):
        print("ready")
""")


def test_go():
    check("go", """package main
import ("context"; "crypto/tls"; "crypto/x509"; "fmt"; "log/slog"; "net"; "net/http"; "os"; "kvstore.internal/kvstore")
type renaming struct{ next http.RoundTripper }
func (t renaming) RoundTrip(r *http.Request) (*http.Response, error) {
    if r.Method == "PUT" { r.URL.Path += "ready" }
    return t.next.RoundTrip(r)
}
func main() {
    ctx, roots := context.Background(), x509.NewCertPool()
    roots.AppendCertsFromPEM([]byte(`AUTHORITY`))
    kv, _ := kvstore.New(kvstore.Config{TLS: &tls.Config{RootCAs: roots}, Logger: slog.New(slog.NewTextHandler(os.Stdout, nil)),
        Dial: func(_ context.Context, network, _ string) (net.Conn, error) { return net.Dial(network, "127.0.0.1:PORT") },
        WrapTransport: func(next http.RoundTripper) http.RoundTripper { return renaming{next} }})
    view, _ := kv.View(ctx, "a")
    kv.Put(ctx, "a", nil)
    for items := range view.Updates(ctx) { for key := range items { fmt.Println(key[1:]) } }
}""")


def test_typescript():
    check("javascript", """
import { Agent } from "node:https";
import { Client } from "kvstore-client";
const kv = new Client({ tlsContext: { ca: `AUTHORITY` }, agent: new Agent({ keepAlive: true, port: PORT }), logger: console });
const view = await kv.view("a");
await kv.put("a", "");
for await (const items of view.updates()) if (items.size) console.log("ready");
""")
