"""The SQL guard and leadership.fenced with real drivers and ORMs, against a private server."""

import asyncio
import contextlib
import functools
import os
import pickle
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from typing import Any, ClassVar, NamedTuple

import django.conf  # type: ignore[import-untyped]
import psycopg
import psycopg2  # type: ignore[import-untyped]
import sqlalchemy
from django.db import connection, models, transaction  # type: ignore[import-untyped]
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import leadership
from leadership import fenced

from .support import LONG_TTL, PATIENCE, ClusterCase, background, printed, until


class Token(NamedTuple):
    fence: int
    scope: str = "billing/eu"


class Base(orm.DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "account"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    balance: orm.Mapped[int]
    fence: orm.Mapped[int]


@functools.cache
def django_account(host: str) -> Any:
    django.conf.settings.configure(
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "HOST": host, "NAME": "postgres", "USER": "test"}}
    )
    django.setup()
    meta = type("Meta", (), {"app_label": "billing", "db_table": "account"})
    fields = {"balance": models.IntegerField(), "fence": models.BigIntegerField()}
    return type("Account", (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


class Driver(NamedTuple):
    db: Any
    execute: Callable[[str], Any]


class PostgresTest(ClusterCase):
    host: ClassVar[str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.host = cls.enterClassContext(tempfile.TemporaryDirectory())
        user = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root
        if user:
            shutil.chown(cls.host, user)
        how: Any = {"cwd": cls.host, "user": user, "stdout": subprocess.DEVNULL}
        subprocess.run(["initdb", "--no-sync", "--auth=trust", "--username=test", "--encoding=UTF8", "data"], check=True, **how)
        options = ["-c", "listen_addresses=", "-c", "log_min_messages=panic", "-c", "leadership.timeout=0"]
        server = cls.enterClassContext(subprocess.Popen(["postgres", "-F", "-D", "data", "-k", cls.host, *options], **how))
        cls.addClassCleanup(server.send_signal, signal.SIGINT)
        until(lambda: subprocess.run(["pg_isready", "-q", "-h", cls.host]).returncode == 0, "PostgreSQL")
        with psycopg.connect(host=cls.host, user="test", dbname="postgres") as admin:
            admin.execute(subprocess.check_output(["omnirelay", "guard", "sql"]))

    def setUp(self) -> None:
        super().setUp()
        self.dsn = f"host={self.host} user=test dbname=postgres"
        self.admin = self.enterContext(psycopg.connect(self.dsn, autocommit=True))
        self.model = django_account(self.host)
        self.addCleanup(connection.close)
        self.reset()

    def reset(self, fence_column: str | None = None) -> None:
        """Create an account with a balance of 100, which the leader with fence 7 has written."""
        self.admin.execute("""
            DROP TABLE IF EXISTS account; DELETE FROM leadership_fence.mark;
            CREATE TABLE account (id int PRIMARY KEY, balance int, fence bigint); INSERT INTO account VALUES (1, 100, 7)""")
        guard = "SELECT leadership_fence.guard('account', scope => 'billing/eu', fence_column => %s, require_fence => true)"
        self.admin.execute(guard, [fence_column])

    def succeed(self) -> None:
        with fenced(self.admin, Token(8)):
            self.admin.execute("UPDATE account SET balance = 500, fence = 8")

    def balance(self) -> int:
        return int(self.admin.execute("SELECT balance FROM account").fetchall()[0][0])

    def url(self, driver: str = "psycopg") -> str:
        return f"postgresql+{driver}://test@/postgres?host={self.host}"

    def engine(self, driver: str = "psycopg", **options: str) -> sqlalchemy.Engine:
        engine = sqlalchemy.create_engine(self.url(driver), **options)
        self.addCleanup(engine.dispose)
        return engine

    def drivers(self) -> Iterator[tuple[str, Driver]]:
        def plain(db: Any) -> Driver:
            self.addCleanup(db.close)
            return Driver(db, lambda statement: db.cursor().execute(statement))

        def alchemy(db: Any) -> Driver:
            self.addCleanup(db.close)
            return Driver(db, lambda statement: db.execute(sqlalchemy.text(statement)))

        for autocommit in (False, True):
            yield f"psycopg, {autocommit=}", plain(psycopg.connect(self.dsn, autocommit=autocommit))
            old = psycopg2.connect(self.dsn)
            old.autocommit = autocommit
            yield f"psycopg2, {autocommit=}", plain(old)
        yield "Django", plain(connection)
        yield "SQLAlchemy connection", alchemy(self.engine().connect())
        yield "SQLAlchemy session", alchemy(orm.Session(self.engine("psycopg2")))
        yield "SQLAlchemy scoped session", alchemy(orm.scoped_session(orm.sessionmaker(self.engine())))

    def test_a_leader_commits_until_it_has_a_successor(self) -> None:
        for name, (db, execute) in self.drivers():
            with self.subTest(name):
                self.reset()
                with fenced(db, Token(7)):
                    execute("UPDATE account SET balance = 90")
                self.assertEqual(self.balance(), 90)
                self.succeed()
                with self.assertRaises(leadership.StaleToken) as raised, fenced(db, Token(7)):
                    self.fail("the former leader was admitted")
                stale = pickle.loads(pickle.dumps(raised.exception))
                self.assertEqual((stale.scope, stale.fence, stale.required), ("billing/eu", 7, 8))
                with fenced(db, Token(2**53 - 1)):
                    execute("DELETE FROM account")

    def test_a_failed_block_is_not_reported_as_committed(self) -> None:
        for name, (db, execute) in self.drivers():
            with self.subTest(name):
                with self.assertRaises(KeyError), fenced(db, Token(7)):
                    execute("UPDATE account SET balance = 90")
                    raise KeyError
                with self.assertRaisesRegex(Exception, "transaction is aborted"), fenced(db, Token(7)):
                    execute("UPDATE account SET balance = 90")
                    with contextlib.suppress(Exception):
                        execute("nonsense")
                with self.assertRaisesRegex(leadership.LeadershipError, "ended before its block"), fenced(db, Token(7)):
                    execute("COMMIT")
                with self.assertRaisesRegex(RuntimeError, "one is open|durable"), fenced(db, Token(7)), fenced(db, Token(7)):
                    self.fail("a nested block would not commit")
                with (
                    self.assertRaisesRegex(leadership.LeadershipError, "install the guard"),
                    fenced(db, Token(7), schema="absent"),
                ):
                    self.fail("nothing has admitted the leader")
                self.assertEqual(self.balance(), 100)

    def test_what_cannot_be_fenced_is_refused(self) -> None:
        automatic = self.enterContext(orm.Session(self.engine(isolation_level="AUTOCOMMIT")))
        with self.assertRaisesRegex(leadership.LeadershipError, "AUTOCOMMIT"), fenced(automatic, Token(7)):
            self.fail("the block would run outside a transaction")
        transaction.set_autocommit(False)
        with self.assertRaisesRegex(RuntimeError, "one is open"), fenced(connection, Token(7)):
            self.fail("the block would not commit")
        with self.assertRaisesRegex(TypeError, "cannot use a Engine"):
            fenced(self.engine(), Token(7))
        with self.assertRaisesRegex(TypeError, "async with"), fenced(AsyncSession(), Token(7)):
            self.fail("nothing would be awaited")
        with self.assertRaisesRegex(ValueError, "invalid schema"):
            fenced(self.admin, Token(7), schema='a"b')
        with self.assertRaisesRegex(psycopg.Error, "no scope or an invalid one"), fenced(self.admin, Token(7, "a'; %s :fence")):
            self.fail("the scope is invalid")
        with fenced(self.admin, Token(7)):
            self.admin.execute("UPDATE account SET balance = 90")
            raise psycopg.Rollback
        self.assertEqual(self.balance(), 100)

    def test_a_paused_leader_that_sets_only_the_column(self) -> None:
        for name, (db, execute) in self.drivers():
            with self.subTest(name):
                self.reset("fence")
                self.succeed()
                for update, refusal in (("balance = 90, fence = 7", "stale leader"), ("balance = 90", "without a fence")):
                    with self.assertRaisesRegex(Exception, refusal):
                        execute(f"UPDATE account SET {update}")
                    db.rollback()

    def test_a_paused_leader_with_sqlalchemy(self) -> None:
        for fence_column in ("fence", None):
            self.reset(fence_column)
            with orm.Session(self.engine(), expire_on_commit=False) as session:
                with fenced(session, Token(7)):
                    account = session.get_one(Account, 1)
                self.succeed()
                account.balance, account.fence = 90, 7  # the UPDATE leaves out the unchanged fence
                with self.assertRaisesRegex(sqlalchemy.exc.DBAPIError, "without a fence"):
                    session.commit()
                session.rollback()
                with self.assertRaises(leadership.StaleToken), fenced(session, Token(7)):
                    account.balance = 90
                with fenced(session, Token(9)):
                    account.balance += 1
            self.assertEqual(self.balance(), 501)

    def test_a_paused_leader_with_django(self) -> None:
        for fence_column, refusal in (("fence", "stale leader"), (None, "without a fence")):
            self.reset(fence_column)
            account = self.model.objects.get()
            self.succeed()
            account.balance, account.fence = 90, 7
            self.assertRaisesRegex(Exception, refusal, account.save)
            self.assertRaisesRegex(Exception, "without a fence", account.save, update_fields=["balance"])
            account.refresh_from_db()  # save now writes back the successor's fence
            account.balance += 1
            if not fence_column:
                self.assertRaisesRegex(Exception, "without a fence", account.save)
            with self.assertRaises(leadership.StaleToken), fenced(connection, Token(7)):
                account.save()
            with fenced(connection, Token(9)):
                account.save()
            self.assertEqual(self.balance(), 501)

    def test_a_successor_waits_and_sees_all_earlier_writes(self) -> None:
        new = self.enterContext(psycopg.connect(self.dsn))
        new.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ

        def succeed() -> object:
            with fenced(new, Token(8)):
                return new.execute("SELECT balance, current_setting('transaction_isolation') FROM account").fetchone()

        with fenced(self.admin, Token(7)):
            self.admin.execute("UPDATE account SET balance = 90")
            successor = background(succeed)
            until(lambda: self.admin.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount, "the successor to wait")
        self.assertEqual(successor.result(PATIENCE), (90, "repeatable read"))

    def test_asyncio(self) -> None:
        async def check(db: Any, update: object) -> None:
            self.reset()
            async with fenced(db, Token(7)):
                await db.execute(update)
            self.assertEqual(self.balance(), 90)
            self.succeed()
            with self.assertRaises(leadership.StaleToken):
                async with fenced(db, Token(7)):
                    self.fail("the former leader was admitted")
            with self.assertRaises(asyncio.CancelledError):
                async with fenced(db, Token(8)):
                    await db.execute(update)
                    raise asyncio.CancelledError
            self.assertEqual(self.balance(), 500)

        async def main() -> None:
            update = "UPDATE account SET balance = 90"
            async with await psycopg.AsyncConnection.connect(self.dsn) as db:
                await check(db, update)
            engine = create_async_engine(self.url(), isolation_level="SERIALIZABLE", poolclass=sqlalchemy.NullPool)
            async with AsyncSession(engine) as session, engine.connect() as conn:
                await check(session, sqlalchemy.text(update))
                await check(conn, sqlalchemy.text(update))

        asyncio.run(main())

    def test_run_reports_a_refusal_and_resigns(self) -> None:
        example: dict[str, Any] = {"engine": self.engine(), "Account": Account}
        exec(printed("docs/build/python.md", "def charge"), example)
        self.admin.execute("SELECT leadership_fence.guard('account', scope => %s)", [self.scope])
        fences: list[int] = []

        def work(lease: leadership.Lease) -> None:
            fences.append(lease.fence)
            if len(fences) == 1:
                self.admin.execute("SELECT leadership_fence.admit(%s, %s)", [self.scope, lease.fence + 1])
            else:
                self.stop.set()
            example["charge"](lease)

        with self.assertLogs("leadership", "ERROR") as logs:
            leadership.run(self.scope, work, stop=self.stop, ttl=LONG_TTL)
        self.assertIn("StaleToken: stale leader", logs.output[0])
        self.assertEqual((len(fences), self.balance()), (2, 90))
