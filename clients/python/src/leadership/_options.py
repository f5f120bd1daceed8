"""What callers pass in: scopes and options."""

import dataclasses
import math
import os
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypedDict

Json = dict[str, Any]
Path = str | os.PathLike[str]

_MAX_SCOPES = 256


@dataclasses.dataclass(frozen=True)
class Scope:
    """Selects every scope that matches all fields that are set. The candidate with the highest priority is elected."""

    id: str = ""
    _: dataclasses.KW_ONLY
    kind: str = ""
    namespace: str = ""
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict)
    priority: int = 0

    def __post_init__(self) -> None:
        if not (self.id or self.kind or self.namespace or self.labels):
            raise ValueError("the scope is empty; give an id such as billing/eu, a kind, a namespace or labels")


class ClusterOptions(TypedDict, total=False):
    """How to reach the store or the cluster. docs/build/python.md describes each option."""

    store: str
    cluster: Path
    endpoints: Sequence[str]
    ca: Path
    cert: Path
    cert_key: Path
    bearer: str | Callable[[], str]


class Options(ClusterOptions, total=False):
    """The options of every call that campaigns."""

    ttl: float
    grace: float
    stop: threading.Event | None
    kind: str
    member: str
    process: str
    labels: Mapping[str, str]
    address: str
    weight: int
    witness: Path


class LeadOptions(Options, total=False):
    """The options of a call that waits for one leadership."""

    wait: bool
    timeout: float | None


class JobOptions(LeadOptions, total=False):
    """The options of once and once_per."""

    attempts: int | None
    max_run_time: float | None
    overdue_after: float | None


def check_names(options: Mapping[str, object], known: type) -> None:
    """Refuse a misspelled option, as Python does for a named parameter."""
    if unknown := options.keys() - known.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)!r}; use one of {', '.join(sorted(known.__annotations__))}")


def seconds(name: str, value: object, least: float = 0, most: float = math.inf) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float) or not least <= value <= most:
        raise ValueError(f"invalid {name} {value!r}; use a number of seconds from {least:g} to {most:g}")
    return value


def scope_list(scopes: str | Scope | Iterable[str | Scope], kind: str) -> list[Scope]:
    given = [scopes] if isinstance(scopes, str | Scope) else list(scopes)
    if not 0 < len(given) <= _MAX_SCOPES:
        raise ValueError(f"got {len(given)} scopes; give 1 to {_MAX_SCOPES}, or select more by kind or labels")
    if "" in given:
        raise ValueError("the scope is empty; give an id such as billing/eu")
    return [scope if isinstance(scope, Scope) else Scope(scope, kind=kind) for scope in given]
