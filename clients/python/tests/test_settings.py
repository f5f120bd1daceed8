"""Changed files and variables apply to the very next call, whatever the package remembers of earlier ones."""

import json
import os
import pathlib
import re
import subprocess
import time
from typing import Unpack, cast
from unittest import mock

import leadership
from leadership import _input_files
from leadership._cluster import Cluster
from leadership._input_files import current_content

from .support import ClusterCase, needs_nodes


def rewrite(path: pathlib.Path, content: str) -> None:
    """Change a file as within one tick of its clock: the inode, the size and the time of modification stay the same."""
    path.write_text(content.ljust(4096, "\n"))
    os.utime(path, (1, 1))


@needs_nodes
class SettingsTest(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.calls, self.tls = 0, self.cluster.dir / "tls"
        for name in "ann", "bob":
            command = ["omnirelay", "cert", "issue", "member", name, "--out", name, "--force"]
            subprocess.run(command, cwd=self.tls, check=True, capture_output=True)

    def file_for(self, name: str, directory: pathlib.Path) -> str:
        member = {"cert": str(directory / f"{name}.pem"), "key": str(directory / f"{name}-key.pem")}
        return json.dumps({"nodes": self.cluster.file["nodes"], "ca": self.cluster.file["ca"], "clients": {"member": member}})

    def runner(self, **options: Unpack[leadership.JobOptions]) -> leadership.Leader:
        """Run a job, and return its leader as the cluster sees it."""
        self.calls += 1
        options["ttl"] = 60
        _, leader = leadership.once(f"{self.scope}/{self.calls}", "key", lambda lease: leadership.leader(lease.scope), **options)
        assert leader
        return leader

    def test_a_rewritten_cluster_file(self) -> None:
        path = self.dir / "cluster.json"
        for name in "ann", "bob", "ann":
            rewrite(path, self.file_for(name, self.tls))
            self.assertEqual(self.runner(cluster=path).member, name)
        rewrite(path, "{")
        self.assertRaisesRegex(ValueError, "must be JSON", self.runner, cluster=path)
        path.unlink()
        self.assertRaises(FileNotFoundError, self.runner, cluster=path)

    def test_an_error_names_the_cluster_file_that_points_to_a_missing_file(self) -> None:
        path, whole = self.dir / "cluster.json", json.loads(self.file_for("ann", self.tls))
        own = whole["clients"]["member"]
        entries = {**own, "cert": "absent"}, {**own, "key": "absent"}, {"tokenFile": "absent"}
        for change in {"ca": "absent"}, *({"clients": {role: entry}} for role in ("member", "read") for entry in entries):
            path.write_text(json.dumps(whole | change))
            with self.subTest(change), self.assertRaisesRegex(OSError, f"absent.*the cluster file {re.escape(str(path))}"):
                leadership.leader(self.scope, cluster=path)
        with self.assertRaises(OSError) as caught:
            self.runner(cluster=path, ca=whole["ca"], cert="absent", cert_key="absent")
        self.assertNotIn("cluster file", str(caught.exception))

    def test_a_rewritten_certificate(self) -> None:
        for name in "ann", "bob":
            for suffix in ".pem", "-key.pem":
                rewrite(self.dir / f"own{suffix}", (self.tls / f"{name}{suffix}").read_text())
            self.assertEqual(self.runner(cert=self.dir / "own.pem", cert_key=self.dir / "own-key.pem").member, name)

    def test_a_file_that_has_not_changed_for_long_is_read_once_until_it_does(self) -> None:
        rewrite(path := self.dir / "file", "one")
        later = mock.patch("time.time", return_value=time.time() + 3600)
        with later, mock.patch.object(_input_files, "content_of", wraps=_input_files.content_of) as read:
            self.assertEqual(({current_content(path).strip() for _ in range(3)}, read.call_count), ({b"one"}, 1))
            before = path.stat().st_ctime_ns
            while path.stat().st_ctime_ns == before:
                rewrite(path, "two")
            self.assertEqual(current_content(path).strip(), b"two")

    def test_a_file_that_has_just_changed_is_read_again_although_its_times_are_the_same(self) -> None:
        rewrite(path := self.dir / "file", "one")
        with (
            mock.patch("os.stat", return_value=(status := path.stat())),
            mock.patch("time.time", return_value=status.st_ctime + 1),
        ):
            self.assertEqual(current_content(path).strip(), b"one")
            rewrite(path, "two")
            self.assertEqual(current_content(path).strip(), b"two")

    def test_a_link_that_is_swapped_as_in_kubernetes(self) -> None:
        (self.dir / "cluster.json").symlink_to("..data/cluster.json")
        for name in "ann", "bob":
            (self.dir / name).mkdir()
            rewrite(self.dir / name / "cluster.json", self.file_for(name, self.tls))
            (self.dir / "..new").symlink_to(name)
            (self.dir / "..new").replace(self.dir / "..data")
            self.assertEqual(self.runner(cluster=self.dir).member, name)

    def test_changed_variables(self) -> None:
        for name in "ann", "bob":
            rewrite(path := self.dir / f"{name}.json", self.file_for(name, self.tls))
            with mock.patch.dict(os.environ, OMNIRELAY_CLUSTER=str(path), OMNIRELAY_PROCESS=f"of-{name}"):
                leader = self.runner()
            self.assertEqual((leader.member, leader.process), (name, f"of-{name}"))

    def test_a_rewritten_token_file(self) -> None:
        rewrite(path := self.dir / "token", "one")
        earlier = Cluster({"token_file": path})
        rewrite(path, "two")
        for cluster in earlier, Cluster({"token_file": path}):
            self.assertEqual(cluster.headers(), {"Authorization": "Bearer two"})

    def test_files_as_people_save_them(self) -> None:
        ca, other, path = (self.tls / "ca.pem").read_text(), (self.tls / "bob.pem").read_text(), self.dir / "saved"
        for text in f"\ufeff{ca}{other}", f"{other}# a comment\n{ca}".replace("\n", " \r\n"):
            path.write_bytes(text.encode())
            self.assertEqual(Cluster({"ca": path}).prepare().cert_store_stats()["x509"], 2)
        path.write_text(re.sub("(?m)^", "# ", other) + "\n" + (self.tls / "ann.pem").read_text())
        self.assertEqual(Cluster({"cert": path, "cert_key": self.tls / "ann-key.pem"}).member(), "ann")
        path.write_bytes(b"\xef\xbb\xbftoken \r\n")
        self.assertEqual(Cluster({"token_file": path}).token(), "token")

    def test_a_refused_file_is_named_with_the_cause(self) -> None:
        ca, path = (self.tls / "ca.pem").read_text(), self.dir / "saved"
        for option, content, cause in [
            ("ca", ca.encode("utf-16"), "save it as UTF-8"),
            ("ca", f"{ca}\n\ufeff{ca}".encode(), r"contains '\ufeff'"),
            ("ca", (ca.replace("--", "\u2014") + ca).encode(), r"line 1 contains '\u2014'"),
            ("ca", f"  {ca}{ca}".encode(), "line 1 is indented"),
            ("ca", (ca.replace("\n", r"\n") + "\n" + ca).encode(), "line 1 has BEGIN and END on one line"),
            ("ca", f"{ca[:100]}\n{ca}".encode(), "line 1 is incomplete"),
            ("ca", (ca[28:] + ca).encode(), "is incomplete"),
            ("ca", (ca + ca[:93] + ca[158:]).encode(), "cannot load"),
            ("token_file", "hunter".encode("utf-16"), "save it as UTF-8"),
            ("token_file", "hunter\u200b".encode(), r"contains '\u200b'"),
            ("token_file", b'"hunter"', "contains '\"'"),
            ("cluster", "{\u00a0}".encode(), r"found '\xa0'"),
        ]:
            path.write_bytes(content)
            with self.assertRaises((OSError, ValueError)) as caught:
                Cluster(cast(leadership.ClusterOptions, {option: path})).prepare()
            self.assertIn(str(path), str(caught.exception))
            self.assertIn(cause, str(caught.exception))
            self.assertNotIn("hunter", str(caught.exception))
