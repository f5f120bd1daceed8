"""A fenced PostgreSQL transaction. The drivers are recognized by their attributes, so the package depends on none of them."""

import contextlib
import importlib
import inspect
import re
from collections.abc import AsyncIterator, Iterator
from types import TracebackType
from typing import Any, Protocol

from ._errors import LeadershipError, StaleToken

# A successor's snapshot would be taken before it has waited for its predecessor. Above READ COMMITTED, the token is
# therefore admitted in a transaction of its own first.
_IF_READ_COMMITTED = " WHERE current_setting('transaction_isolation') NOT IN ('repeatable read', 'serializable')"
_READ_COMMITTED = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"
_STALE = re.compile(r'stale leader of "([^"]+)": fence (\d+), at least (\d+) is required')


class _Authority(Protocol):
    @property
    def scope(self) -> str: ...
    @property
    def fence(self) -> int: ...


class fenced:
    """Run a with block, or an async with block, as one transaction that the SQL guard has admitted under the lease.

    db is a connection of psycopg 3, psycopg2 or Django, or a session or connection of SQLAlchemy. It must not be in a
    transaction. The transaction commits at the end of the block, and rolls back after an exception. Raise StaleToken if the
    scope has a newer leader. schema is that of the guard.
    """

    def __init__(self, db: object, lease: _Authority, *, schema: str = "leadership_fence") -> None:
        if not re.fullmatch(r"[a-z_][a-z0-9_]{0,39}", schema):
            raise ValueError(f"invalid schema {schema!r}: want at most 40 of a-z, 0-9 and _, not starting with a digit")
        self._schema = schema
        self._driver = _Driver(db, {"scope": lease.scope, "fence": str(lease.fence)})
        # The triggers of releases before 0.5 read only these settings.
        prefix = "leadership" if schema == "leadership_fence" else schema
        self._admit = (
            f'SELECT "{schema}".admit(:scope, CAST(CAST(:fence AS text) AS bigint)),'
            f" set_config('{prefix}.scope', :scope, true), set_config('{prefix}.fence', :fence, true)"
        )
        # This also fails after an error that the block has swallowed, where some drivers would report a successful commit.
        self._still_admitted = f"SELECT 1 WHERE current_setting('{prefix}.fence', true) = :fence"

    def __enter__(self) -> None:
        self._driver.check_ready(awaited=False)
        self._block = self._transaction()
        self._block.__enter__()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> bool | None:
        return self._block.__exit__(kind, error, trace)

    async def __aenter__(self) -> None:
        self._driver.check_ready(awaited=True)
        self._async_block = self._async_transaction()
        await self._async_block.__aenter__()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool | None:
        return await self._async_block.__aexit__(kind, error, trace)

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[None]:
        begin, selects = self._driver.begin, self._driver.selects
        with _translated(self._schema):
            for condition in (_IF_READ_COMMITTED, ""):
                with begin():
                    if admitted := selects(self._admit + condition):
                        _check_admitted(selects(self._still_admitted))
                        yield
                        _check_admitted(selects(self._still_admitted))
                if admitted:
                    return
                with begin():
                    selects(_READ_COMMITTED)
                    selects(self._admit)

    @contextlib.asynccontextmanager
    async def _async_transaction(self) -> AsyncIterator[None]:
        begin, selects = self._driver.begin, self._driver.selects_async
        with _translated(self._schema):
            for condition in (_IF_READ_COMMITTED, ""):
                async with begin():
                    if admitted := await selects(self._admit + condition):
                        _check_admitted(await selects(self._still_admitted))
                        yield
                        _check_admitted(await selects(self._still_admitted))
                if admitted:
                    return
                async with begin():
                    await selects(_READ_COMMITTED)
                    await selects(self._admit)


class _Driver:
    """What differs between the drivers. Statements name their parameters as :name."""

    def __init__(self, db: Any, parameters: dict[str, str]) -> None:
        self._db = db() if hasattr(db, "session_factory") else db  # SQLAlchemy's scoped_session
        self._parameters = parameters
        self._sqlalchemy, self._django = hasattr(self._db, "in_nested_transaction"), hasattr(db, "in_atomic_block")
        if not (self._sqlalchemy or self._django or hasattr(getattr(db, "info", None), "transaction_status")):
            raise TypeError(
                f"fenced cannot use a {type(db).__name__}: pass a connection of psycopg, psycopg2 or Django,"
                " or a session or connection of SQLAlchemy"
            )

    def check_ready(self, *, awaited: bool) -> None:
        db = self._db
        if inspect.iscoroutinefunction(db.commit) != awaited:
            raise TypeError(f"a {type(db).__name__} needs `{'with' if awaited else 'async with'} fenced(...)`")
        if self._sqlalchemy:
            is_open = db.in_transaction()
        elif self._django:
            is_open = not db.in_atomic_block and not db.get_autocommit()  # begin refuses an atomic block, except a TestCase's
        else:
            is_open = db.info.transaction_status in (1, 2, 3)  # active, idle in a transaction, or failed
        if is_open:
            raise RuntimeError("fenced needs a transaction of its own, but one is open: commit it or roll it back first")

    def begin(self) -> Any:
        if self._sqlalchemy:
            return self._db.begin()
        if self._django:
            return importlib.import_module("django.db.transaction").atomic(self._db.alias, durable=True)
        return self._db.transaction() if hasattr(self._db, "transaction") else self._db

    def selects(self, statement: str) -> bool:
        """Run a statement, and return whether it selected a row."""
        if self._sqlalchemy:
            return _has_row(self._db.execute(*self._arguments(statement)))
        with self._db.cursor() as cursor:
            cursor.execute(*self._arguments(statement))
            return bool(cursor.rowcount == 1)

    async def selects_async(self, statement: str) -> bool:
        result = await self._db.execute(*self._arguments(statement))
        return _has_row(result) if self._sqlalchemy else bool(result.rowcount == 1)

    def _arguments(self, statement: str) -> tuple[object, dict[str, str]]:
        if self._sqlalchemy:
            return importlib.import_module("sqlalchemy").text(statement), self._parameters
        return re.sub(r":(\w+)", r"%(\1)s", statement), self._parameters


def _has_row(result: Any) -> bool:
    return bool(result.returns_rows and result.all())


def _check_admitted(admitted: bool) -> None:
    if not admitted:
        raise LeadershipError(
            "the fenced transaction ended before its block: do not commit or roll back in the block,"
            " and do not use SQLAlchemy's isolation level AUTOCOMMIT"
        )


@contextlib.contextmanager
def _translated(schema: str) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        for cause in (error, error.__cause__):  # ORMs wrap the driver's error
            state = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None)
            if state == "LD003" and (stale := _STALE.search(str(cause))):
                raise StaleToken(stale[1], int(stale[2]), int(stale[3])) from error
            if state == "3F000" and f'"{schema}"' in str(cause):
                raise LeadershipError(
                    f"this database has no schema {schema}; install the guard with `omnirelay guard sql`"
                ) from error
        raise
