"""Goal: "Turn auth on" and "If root's credentials are lost" in the pages on security work.

Method: follows their steps on a real node.
"""
from page import run_text

STEPS = """```bash run
export KVSTORE_SERVER=https://127.0.0.1:8081 KVSTORE_TLS=certs/root
restart() { stop_node 1; start_node 1 --set tls.dir=certs/node1 --set auth.required=true "$@"; }
kvstore-client cert init node1=127.0.0.1
start_node 1 --bootstrap --set tls.dir=certs/node1
retry kvstore-client role add app --read-write app/
kvstore-client auth observe
kvstore-client user add app --role app --no-password
kvstore-client key create app > key
restart
retry prints 'user root, roles root' kvstore-client auth status
rm certs/root/client.*
kvstore-client --token-file key put app/a 1
prints 'no write permission' kvstore-client --token-file key put b 1

kvstore-client cert init --dir rescue unused
restart --set tls.client_ca_file=rescue/ca.crt
echo 'a new password' > password
retry kvstore-client --tls rescue/root --tls-ca certs/ca.crt user passwd root --new-password-file password
restart
retry kvstore-client --user root --password-file password user list

prints 'certificate' kvstore-client --tls-ca rescue/ca.crt --timeout 2s health
prints 'missing.crt' kvstore-client --tls-ca missing.crt health
prints 'the path is empty' kvstore-client --tls-ca '' health
prints 'requires --tls' env -u KVSTORE_TLS kvstore-client --tls-ca certs/ca.crt health
```
"""


def test_auth_and_rescue():
    run_text("securing_test.py", STEPS)
