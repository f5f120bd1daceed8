"""Connections follow a renewed certificate before the old one expires, and a reader's certificate only reads."""

import contextlib
import json
import shutil
import ssl
import subprocess

import leadership
from leadership._cluster import Cluster
from leadership._nodes import Failover, Nodes

from .support import Case, cluster, needs_nodes, until


class CertificateTest(Case):
    @needs_nodes
    def test_the_warning_ends_when_the_files_are_renewed(self) -> None:
        tls = cluster().dir / "tls"

        def issue(valid: str) -> None:
            command = f"omnirelay cert issue member member-1 --out due --force --valid {valid}"
            subprocess.run(command.split(), cwd=tls, check=True, capture_output=True)

        def warns() -> bool:
            return bool(cluster().call("status").get("expiringCertificates"))

        issue("95s")  # it is due at once, and outlasts the test's patience
        options: leadership.ClusterOptions = {"cert": tls / "due.pem", "cert_key": tls / "due-key.pem"}
        with (
            contextlib.closing(leadership.watch("renewed", **options)) as events,
            leadership.lead("renewed", ttl=20, **options) as lease,
        ):
            next(events)
            self.assertTrue(warns())
            issue("60d")
            until(lambda: not warns(), "the end of the warning")
            lease.check()

    @needs_nodes
    def test_a_refused_renewal_ends_no_connection(self) -> None:
        tls = cluster().dir / "tls"

        def cert(command: str) -> None:
            subprocess.run(["omnirelay", "cert", *command.split()], cwd=tls, check=True, capture_output=True)

        cert("issue member member-1 --out refused --valid 95s")
        cert("ca dev --dir untrusted")
        cert("issue member member-1 --dir untrusted --out refused")
        options: leadership.ClusterOptions = {"cert": tls / "refused.pem", "cert_key": tls / "refused-key.pem"}
        with (
            self.assertLogs("leadership", "WARNING") as logs,
            contextlib.closing(leadership.watch("refused/other", **options)) as events,
            contextlib.closing(Nodes(Cluster(options), 60)) as nodes,
        ):
            next(events)
            nodes.get("/control/leaders")
            for name in "refused-key.pem", "refused.pem":
                shutil.copy(tls / "untrusted" / name, tls)
            until(lambda: nodes.get("/control/leaders") and logs.output, "a warning")
            self.assertRegex(logs.output[0], "cannot connect with the renewed certificate.*refused.pem at ")
            with leadership.lead("refused/other", ttl=60):
                until(lambda: next(events).leader, "an event")
            nodes.get("/control/leaders")
            nodes.close()
            cert("issue member member-1 --out refused --force")
            until(lambda: not cluster().call("status").get("expiringCertificates"), "the end of the nodes' warning")
        self.assertEqual(len(logs.output), 1, logs.output)

    @needs_nodes
    def test_a_cluster_file_for_reading(self) -> None:
        whole, path = json.loads(cluster().path.read_text()), cluster().path.with_name("reader.json")
        path.write_text(json.dumps({**whole, "clients": {"read": whole["clients"]["read"]}}))
        with leadership.lead("read", ttl=60) as lease, contextlib.closing(leadership.watch("read", cluster=path)) as events:
            leader = leadership.leader("read", cluster=path)
            self.assertEqual(leader and leader.fence, lease.fence)
            next(events)
        with self.assertRaisesRegex(ValueError, "reader.json has a credential only for reading"):
            leadership.once("read", "key", lambda _: None, cluster=path)
        with self.assertRaises(leadership.Refused):  # the caller's own credential comes first
            leadership.leader("read", cluster=path, bearer="wrong")
        path.write_text(json.dumps({**whole, "clients": {}}))
        with self.assertRaisesRegex(ValueError, "no credential found in the cluster file .*reader.json"):
            leadership.leader("read", cluster=path)

    def test_a_node_that_is_down_does_not_hide_a_refused_certificate(self) -> None:
        endpoints = ["https://127.0.0.1:1", "https://127.0.0.1:2"]
        nodes = Failover(Cluster({"endpoints": endpoints, "bearer": "token"}), 1, warns=False)
        errors = (ssl.SSLError("certificate expired"), ConnectionRefusedError("refused"), ConnectionRefusedError("refused"))
        reasons = ["certificate expired" in str(nodes._move_on(error)[0]) for error in errors]
        self.assertEqual(reasons, [True, True, False])  # in the end, the first node is down too
