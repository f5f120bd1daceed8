"""The nodes' addresses and the caller's credentials, from the options or the cluster file."""

import _socket
import base64
import contextlib
import functools
import http.client
import json
import os
import random
import re
import ssl
import sys
import types
import urllib.parse
from collections.abc import Hashable

from . import _clock, _fork_gate, _tls
from ._certificate import TRIAL_TIMEOUT, DatedConnection, Validity, validity_of
from ._input_files import check_pem, current_content, first_certificate, read_token
from ._options import ClusterOptions, Json, Path
from ._outage import Outage
from ._overtime import Contact
from ._resolver import look_up
from ._secrets import masked

_MAX_ENDPOINTS = 64
_MAX_PROBLEM = 1000  # bytes of a refusal that are logged


class Cluster:
    def __init__(self, options: ClusterOptions, *, only_reads: bool = False) -> None:
        found = {} if "endpoints" in options else _read_file(options.get("cluster"))
        self._bearer = options.get("bearer")
        if only_reads and not (self._bearer or options.get("cert") or "cert" in found or "token_file" in found):
            found = {**found, **found.get("reader", {})}
        if token_file := options.get("token_file"):
            if self._bearer:
                raise ValueError("both bearer and token_file are set; pass only one of them")
            self._bearer, found = _TokenFile(token_file), {**found, "cert": None, "key": None}
        elif "token_file" in found and not (self._bearer or "cert" in options):
            try:
                self._bearer = _TokenFile(found["token_file"])
            except (OSError, ValueError) as error:
                raise type(error)(f"{error}{_origin_of(found, 'token_file')}") from None
        self.contact = Contact()
        self.accepted = False  # a node has accepted the credential
        self.outage = Outage()
        self._ca: Path | None = options.get("ca") or found.get("ca")
        self._cert: Path | None = options.get("cert") or found.get("cert")
        self._key: Path | None = options.get("cert_key") if "cert" in options else found.get("key")
        self._origin = _origin_of(found, *(name for name in ("ca", "cert") if not options.get(name)))
        self.witness: str | None = found.get("witness")
        if not (self._cert or self._bearer):
            raise ValueError(_lack_of(found))
        urls = options["endpoints"] if "endpoints" in options else found["endpoints"]
        if isinstance(urls, str) or not 0 < len(urls) <= _MAX_ENDPOINTS:
            raise ValueError(f"invalid endpoints {masked(repr(urls)):.200}; give a list of 1 to {_MAX_ENDPOINTS} https URLs")
        self.addresses = [_address(url) for url in urls]
        self.current = random.randrange(len(self.addresses))  # the node that all connections follow
        self._tls: ssl.SSLContext | None = None
        self._validity: Validity | None = None  # of the certificate in _tls
        bearer = self._bearer.path if isinstance(self._bearer, _TokenFile) else self._bearer
        self.calls_back = callable(bearer)  # headers calls the program's code, which may block
        bearer_key = bearer if isinstance(bearer, str | types.MethodType) else id(bearer)
        self.key: Hashable = (*self.addresses, self._ca, self._cert, self._key, bearer_key)  # equal if connections can be shared

    def prepare(self) -> ssl.SSLContext:
        """Read the certificates unless that has been done, and raise an error if they are unusable."""
        if not self._tls:
            self._validity, self._tls = validity_of(self._cert), self._load_certificates()
            for host, _ in self.addresses:  # a failover has no time for a slow name server
                look_up(host)
        return self._tls

    def connect(self, index: int, timeout: float) -> tuple[_socket.socket, http.client.HTTPConnection]:
        """Return a connection to a node, and the socket that the caller must close."""
        (host, port), tls = self.addresses[index], self.tls()
        connection = DatedConnection(host, port, tls, self._cert, self._validity, lambda: self._try_files(host, port))
        began = _clock.now()
        plain, connection.sock = _tls.connect(host, port, timeout, tls, lambda: self.contact.connected(began))
        self.contact.connected(began)
        return plain, connection

    def _try_files(self, host: str, port: int) -> None:
        """Raise an error unless a node serves a call with the current files. A handshake alone does not prove that."""
        tls = self._load_certificates()
        connection = http.client.HTTPSConnection(host, port, context=tls)
        try:
            plain, connection.sock = _tls.connect(host, port, TRIAL_TIMEOUT, tls, lambda: None)
            with contextlib.closing(plain), contextlib.closing(connection):
                connection.request("GET", "/control/nodes", headers=self.headers())
                with connection.getresponse() as response:
                    if response.status != 200:
                        raise OSError(f"status {response.status}: {response.read(_MAX_PROBLEM).decode(errors='replace')}")
        except (OSError, http.client.HTTPException) as error:
            raise OSError(f"{self._cert} at {host}:{port}: {error}") from None

    def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {token}"} if (token := self.token()) else {}

    def tls(self) -> ssl.SSLContext:
        """Read the certificates. Each connection does this, so that renewed ones take effect (rule 14)."""
        with contextlib.suppress(OSError):  # the last good ones stay in use while the files are being replaced
            self._validity, self._tls = validity_of(self._cert), self._load_certificates()
        return self.prepare()

    def _load_certificates(self) -> ssl.SSLContext:
        return _fork_gate.certificates.call(self._new_context)

    def _new_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            for path in self._ca, self._cert, self._key:
                check_pem(path)
            if self._ca:
                context.load_verify_locations(self._ca)
            else:
                context.load_default_certs()
            if self._cert:
                context.load_cert_chain(self._cert, self._key, password="")  # never prompt on the terminal
        except ValueError as error:
            raise OSError(str(error)) from None
        except OSError as error:
            files = f"the CA {self._ca}, certificate {self._cert} or key {self._key}"
            raise OSError(f"cannot load {files}: {error}{self._origin}") from None
        return context

    def token(self) -> str:
        """Return the bearer token, or "" if there is none."""
        token = ((self._bearer() if callable(self._bearer) else self._bearer) or "").strip()
        if not re.fullmatch(r"[!-~]*", token):  # http.client would put the token into its error
            raise ValueError("the bearer token contains spaces or control characters; pass only the token")
        return token

    def member(self) -> str:
        """Return the member that the credential names, or "" to let the nodes decide."""
        try:
            name = _member_of_certificate(current_content(self._cert)) if self._cert else ""
        except (OSError, ValueError):
            self.prepare()  # its error names all files
            raise
        return "" if isinstance(self._bearer, _TokenFile) else name or _member_of_token(self.token())

    def token_origin(self) -> str:
        """Return what to append to a refusal of the credential."""
        return f"; the token is from the file {self._bearer.path}" if isinstance(self._bearer, _TokenFile) else ""

    def awaits_renewal(self) -> bool:
        """Report whether a refused token was valid before, and may yet be replaced."""
        return self.accepted and callable(self._bearer)


class _TokenFile:
    """Returns a file's current token, or the last one while the file is being replaced."""

    def __init__(self, path: Path) -> None:
        self.path = os.path.abspath(path)
        self._token = read_token(self.path)

    def __call__(self) -> str:
        with contextlib.suppress(OSError, ValueError):
            self._token = read_token(self.path)
        return self._token


def _origin_of(found: Json, *names: str) -> str:
    """Return what to append to an error about these files, if the cluster file names any of them."""
    return f"; check the paths in the cluster file {found['path']}" if any(map(found.get, names)) else ""


def _lack_of(found: Json) -> str:
    instead = "pass cert and cert_key, token_file or bearer"
    if not found:
        return f"no credential found; {instead}"
    if found["reader"]:
        return f"the cluster file {found['path']} has a credential only for reading; add clients.member, or {instead}"
    return (
        f"no credential found in the cluster file {found['path']}; add clients.member, or clients.read for reading, or {instead}"
    )


@functools.lru_cache(_MAX_ENDPOINTS)
def _address(url: str) -> tuple[str, int]:
    parts = urllib.parse.urlsplit(url)
    if parts.scheme != "https" or not parts.hostname or parts.path.strip("/"):
        raise ValueError(f"invalid endpoint {masked(repr(url)):.200}; give a node's http address, such as https://10.0.0.1:7411")
    return parts.hostname, parts.port or 443


def find_file() -> str | None:
    """Return the cluster file that applies if the caller names none."""
    if path := os.environ.get("OMNIRELAY_CLUSTER"):
        return path
    by_system = {"darwin": os.path.expanduser("~/Library/Application Support"), "win32": os.environ.get("APPDATA")}
    user = by_system.get(sys.platform) or os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    for path in ".dev/cluster.json", os.path.join(user, "omnirelay", "cluster.json"), "/etc/omnirelay/cluster.json":
        if os.access(path, os.R_OK):
            return path
    return None


def _read_file(given: Path | None) -> Json:
    if not (given := given or find_file()):
        raise FileNotFoundError(
            "no cluster file found; pass a database URL as store=, start a cluster with `leaderd dev`, or set OMNIRELAY_CLUSTER"
        )
    path = os.path.abspath(given)
    if masked(str(given)) != str(given) and not os.path.exists(path):
        raise FileNotFoundError(f"the cluster file {masked(str(given)):.200} does not exist; pass a database URL as store=")
    inside = os.path.join(path, "cluster.json")
    try:
        return _parse_file(inside, current_content(inside))
    except NotADirectoryError:
        pass
    except OSError:
        if os.path.isdir(path):
            raise
    return _parse_file(path, current_content(path))


@functools.lru_cache(4)
def _parse_file(path: str, text: bytes) -> Json:
    def beside(**files: str | None) -> Json:
        return {k: v if v == "off" else os.path.join(os.path.dirname(path), v) for k, v in files.items() if v}

    def credential(role: str) -> Json:
        own = (content.get("clients") or {}).get(role) or {}
        return beside(cert=own.get("cert"), key=own.get("key"), token_file=own.get("tokenFile"))

    try:
        content = json.loads(text)
        member = credential("member")
        found = {
            **beside(ca=content["ca"], witness=content.get("witness")),
            **member,
            "reader": {} if member else credential("read"),
        }
        return {**found, "path": path, "endpoints": [node["http"] for node in content["nodes"] if node.get("http")]}
    except json.JSONDecodeError as error:
        problem = f"found {error.doc[error.pos : error.pos + 1]!a}: {error}"
    except UnicodeDecodeError as error:
        problem = f"{error}; save it as UTF-8 text"
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        problem = repr(error)
    raise ValueError(f"the cluster file {path} must be JSON with nodes[].http and ca: {problem}")


@functools.lru_cache(4)
def _member_of_certificate(text: bytes) -> str:
    """Return NAME from spiffe://CLUSTER/member/NAME. In DER, a URI's length precedes it."""
    der = first_certificate(text)
    for uri in re.finditer(b"spiffe://", der):
        if name := re.fullmatch(rb"spiffe://[^/]+/member/(.+)", der[uri.start() : uri.start() + der[uri.start() - 1]]):
            return name[1].decode()
    return ""


def _member_of_token(token: str) -> str:
    try:
        return str(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["member"])
    except (LookupError, TypeError, ValueError):
        return ""
