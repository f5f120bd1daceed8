"""The manual's recipe for the PostgreSQL guard, as printed, against a private server."""

import os
import shutil
import signal
import subprocess
import types
from typing import Any

import psycopg

import leadership

from .support import PATIENCE, Case, background, printed, until


class PostgresTest(Case):
    def setUp(self) -> None:
        super().setUp()
        user = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root
        if user:
            shutil.chown(self.dir, user)
        how: Any = {"cwd": self.dir, "user": user, "stdout": subprocess.DEVNULL}
        subprocess.run(["initdb", "--no-sync", "--auth=trust", "--username=test", "data"], check=True, **how)
        settings = ["-c", "listen_addresses=", "-c", "log_min_messages=panic"]
        server = self.enterContext(subprocess.Popen(["postgres", "-F", "-D", "data", "-k", str(self.dir), *settings], **how))
        self.addCleanup(server.send_signal, signal.SIGINT)
        self.admin = until(self.try_connect, "PostgreSQL")
        self.admin.execute(subprocess.check_output(["omnirelay", "guard", "sql"]))
        self.admin.execute("CREATE TABLE ledger (fence bigint)")

    def try_connect(self) -> psycopg.Connection[Any] | None:
        try:
            connection = psycopg.connect(host=str(self.dir), user="test", dbname="postgres", autocommit=True)
        except psycopg.OperationalError:
            return None
        self.addCleanup(connection.close)
        return connection

    def test_a_successor_sees_all_earlier_writes_and_shuts_out_its_predecessor(self) -> None:
        recipe: dict[str, Any] = {}
        exec(printed("docs/build/python.md", "def fenced"), recipe)
        old, new = until(self.try_connect), until(self.try_connect)
        new.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ

        def fenced(connection: object, fence: int) -> Any:
            return recipe["fenced"](connection, types.SimpleNamespace(scope="billing/eu", fence=fence))

        def succeed() -> Any:
            with fenced(new, 2**40):
                return new.execute("SELECT fence FROM ledger").fetchall()

        with fenced(old, 7):
            old.execute("INSERT INTO ledger VALUES (7)")
            successor = background(succeed)
            until(lambda: self.admin.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount, "the successor to wait")
        self.assertEqual(successor.result(PATIENCE), [(7,)])
        with self.assertRaises(leadership.LeaseEnded), fenced(old, 7):
            self.fail("the former leader was admitted")
