"""Goal: the header of a write has the revision of that write, in every API.

Method: compares it with the events of a watch on a follower, while another client writes.
"""
import contextlib
import json
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import Cluster, Stream, equal
from native_test import SERVICE


def revoke_by_http(node, lease):
    with contextlib.closing(node.connect(node.http_port)) as connection:
        connection.request("DELETE", f"/api/v1/leases/{lease}")
        return int(connection.getresponse().headers["X-Kvstore-Revision"])


REVOKE = {
    "etcd": lambda node, lease: node.lease.LeaseRevoke(ID=lease).header.revision,
    "gateway": lambda node, lease: int(
        json.loads(node.request("POST", "/v3/lease/revoke", {"ID": lease})[1])["header"]["revision"]),
    "native": lambda node, lease: node.stub(SERVICE).RevokeLease(id=lease).header.revision,
    "http": revoke_by_http}


def test_a_revocation_has_the_revision_of_its_deletes():
    with Cluster(3) as cluster, ThreadPoolExecutor() as pool:
        node, leader, is_over, wrong = cluster.followers()[0], cluster.leader(), threading.Event(), set()

        def write():
            while not is_over.is_set():
                leader.kv.Put(key=b"other")

        with Stream(node.watch.Watch) as stream, contextlib.ExitStack() as stack:
            stack.callback(is_over.set)
            writers = [pool.submit(write) for _ in range(4)]
            stream.send(create_request={"key": b"k", "filters": ["NOPUT"]})
            assert stream.receive().created
            for api, revoke in [*REVOKE.items()] * 12:
                lease = node.lease.LeaseGrant(TTL=600).ID
                node.kv.Put(key=b"k", lease=lease)
                if revoke(node, lease) != stream.receive().events[0].kv.mod_revision:
                    wrong.add(api)
        for writer in writers:
            writer.result()
        equal(wrong, set())
