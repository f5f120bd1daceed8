"""Connections follow a renewed certificate before the old one expires."""

import contextlib
import subprocess

import leadership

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
