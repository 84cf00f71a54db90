"""Client configuration, from keyword arguments, a connection string, or the environment of the CLI."""

import base64
import copy
import ipaddress
import os
import re
import ssl
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple, TypedDict, cast
from urllib.parse import urlsplit

from . import _limits as limits
from ._tokens import TokenCallback, bearer

PORT_DEFAULT = 5432


class ClientOptions(TypedDict, total=False):
    """The keyword arguments of `Client` and `AsyncClient`. Times are in seconds."""

    user: str | None
    password: str | None
    api_key: str | None
    token_callback: TokenCallback | None
    """Returns the current token of an identity provider. It is called before every request, so it should cache."""
    tls: bool
    tls_ca: str | os.PathLike[str] | None
    tls_certificate: str | os.PathLike[str] | None
    tls_key: str | os.PathLike[str] | None
    tls_skip_verify: bool
    allow_plain_passwords: bool
    discovery: bool
    timeout: float
    connect_timeout: float
    max_retries: int


class Address(NamedTuple):
    scheme: str
    host: str
    port: int
    path: str = ""

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @classmethod
    def parse(cls, text: str, tls: bool, port: int = PORT_DEFAULT) -> "Address":
        if "@" in text:
            raise ValueError("an address cannot contain credentials; pass user and password, or api_key")
        is_url = "://" in text
        try:
            url = urlsplit(text if is_url else f"{'https' if tls else 'http'}://{text}")
            if url.scheme not in ("http", "https") or not url.hostname or url.query or (url.path and not is_url):
                raise ValueError(text)
            if not re.fullmatch(r"[!-~]+", host := url.hostname.encode("idna").decode()):
                raise ValueError(text)
            if not re.fullmatch(r"[!-~]*", url.path):
                raise ValueError(text)
            default_port = {"http": 80, "https": 443}[url.scheme] if is_url else port
            return cls(url.scheme, host, url.port or default_port, url.path.rstrip("/"))
        except ValueError:
            raise ValueError(f"invalid address {text!r}: expected HOST, HOST:PORT, or an http or https URL") from None

    @property
    def is_private_channel(self) -> bool:
        """Whether nobody on the network can read what is sent to this address."""
        if self.scheme == "https" or self.host == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False


class Settings:
    """Validated options. This is all that a pickled client contains."""

    def __init__(self, nodes: str | Sequence[str] | None, given: ClientOptions) -> None:
        if unknown := sorted(given.keys() - ClientOptions.__optional_keys__):
            raise TypeError(f"unknown option {unknown[0]!r}; valid options: {', '.join(ClientOptions.__annotations__)}")
        if nodes is None:
            source = _from_environment(os.environ, given)
        elif isinstance(nodes, str) and "=" in nodes and "://" not in nodes.partition("=")[0]:
            source = _from_connection_string(nodes)
        else:
            source = _Source(nodes.split(",") if isinstance(nodes, str) else list(nodes), PORT_DEFAULT, {})
        options = source.options | given
        hosts = [host.strip() for host in source.hosts if host.strip()]
        if not hosts:
            raise ValueError("no nodes specified: pass at least one HOST:PORT, or Host= in a connection string")

        self._ca = options.get("tls_ca")
        self._certificate = options.get("tls_certificate")
        self._key = options.get("tls_key")
        self._skips_verification = options.get("tls_skip_verify", False)
        wants_tls = options.get("tls", bool(self._ca or self._certificate or self._key or self._skips_verification))
        self.addresses = list(dict.fromkeys(Address.parse(host, wants_tls, source.port) for host in hosts))
        self.uses_tls = wants_tls or any(address.scheme == "https" for address in self.addresses)
        if self.uses_tls and any(address.scheme == "http" for address in self.addresses):
            raise ValueError("an http:// URL cannot be combined with TLS options or https:// URLs")
        if self._key and not self._certificate:
            raise ValueError("tls_key requires tls_certificate")

        self.authorization = _authorization(options)
        """The header, or the callback that returns its token."""
        exposed = (address for address in self.addresses if not address.is_private_channel)
        self._exposed = None if options.get("allow_plain_passwords") else next(exposed, None)
        self._check_exposure()

        # A URL usually names a load balancer, which the client must not bypass.
        self.has_url = any("://" in host for host in hosts)
        self.discovery = options.get("discovery", not self.has_url)
        self.timeout_s = checked_timeout("timeout", options.get("timeout", limits.TIMEOUT_DEFAULT_S))
        self.connect_timeout_s = checked_timeout(
            "connect_timeout", options.get("connect_timeout", limits.CONNECT_TIMEOUT_DEFAULT_S)
        )
        self.max_retries = options.get("max_retries", limits.RETRIES_DEFAULT)
        if self.max_retries < 0:
            raise ValueError("max_retries cannot be negative")

    def with_token(self, token: str) -> "Settings":
        settings = copy.copy(self)
        settings.authorization = bearer(token, "the token")
        settings._check_exposure()
        return settings

    def _check_exposure(self) -> None:
        if self.authorization is not None and self._exposed:
            raise ValueError(
                f"the connection to {self._exposed} is not encrypted, so credentials cannot be sent; "
                "pass tls_ca or tls=True, or allow_plain_passwords=True on a trusted network"
            )

    def ssl_context(self) -> ssl.SSLContext | None:
        if not self.uses_tls:
            return None
        try:
            context = ssl.create_default_context(cafile=self._ca) if self._ca else _system_ssl_context()
        except OSError as error:
            raise ValueError(f"cannot read PEM certificates from {self._ca}: {error}") from error
        context.set_alpn_protocols(["http/1.1"])
        if self._skips_verification:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        if self._certificate:
            try:
                context.load_cert_chain(self._certificate, self._key)
            except OSError as error:
                raise ValueError(f"cannot load the certificate {self._certificate} and its key: {error}") from error
        return context


def _system_ssl_context() -> ssl.SSLContext:
    """The standard library does not find the certificates of every system. The import is slow, and rarely needed."""
    import httpcore2

    return httpcore2.default_ssl_context()


def checked_timeout(name: str, seconds: float) -> float:
    try:
        is_in_range = 0.001 <= seconds <= limits.TIMEOUT_MAX_S
    except TypeError:
        raise TypeError(f"{name} must be a number of seconds, such as 5, not {seconds!r}") from None
    if not is_in_range:
        raise ValueError(f"{name} must be between 0.001 and {limits.TIMEOUT_MAX_S:g} seconds, not {seconds}")
    return seconds


def _authorization(options: ClientOptions) -> str | TokenCallback | None:
    if (callback := options.get("token_callback")) is not None:
        if not callable(callback):
            raise TypeError("token_callback must be a function; for a fixed token, use with_token()")
        if any(options.get(name) is not None for name in ("user", "password", "api_key")):
            raise ValueError("token_callback cannot be combined with a user, a password or an API key")
        return callback
    match options.get("user"), options.get("password"), options.get("api_key"):
        case None, None, None:
            return None
        case str(user), str(password), None:
            return "Basic " + base64.b64encode(f"{user.strip()}:{password}".encode()).decode()
        case None, None, str(key):
            return bearer(key, "the API key")
    raise ValueError("user and password must be used together, and cannot be combined with an API key")


@dataclass(repr=False)
class _Source:
    hosts: list[str]
    port: int
    options: ClientOptions


_TEXT_KEYS = {
    "username": "user",
    "user": "user",
    "userid": "user",
    "password": "password",
    "pwd": "password",
    "apikey": "api_key",
    "tlsca": "tls_ca",
    "tlscertificate": "tls_certificate",
    "tlskey": "tls_key",
}
_FLAG_KEYS = {"usetls": "tls", "tlsskipverify": "tls_skip_verify", "allowplainpasswords": "allow_plain_passwords"}
_FLAGS = {"true": True, "yes": True, "1": True, "false": False, "no": False, "0": False}


def _port(name: str, text: str) -> int:
    if not (text.isdecimal() and 0 < int(text) < 65536):
        raise ValueError(f"{name}={text!r} must be between 1 and 65535")
    return int(text)


def _from_connection_string(text: str) -> _Source:
    hosts: list[str] = []
    port = PORT_DEFAULT
    options: dict[str, Any] = {}
    for pair in filter(str.strip, re.findall(r'(?:"[^"]*"|[^;])+', text)):
        name, equals, value = (part.strip() for part in pair.partition("="))
        key = name.replace(" ", "").lower()
        value = value.strip('"').strip()
        if not equals:
            raise ValueError("connection string: a setting has no value; expected KEY=VALUE")
        if key in ("host", "hosts", "server"):
            hosts += value.split(",")
        elif key == "port":
            port = _port("connection string: Port", value)
        elif key in _TEXT_KEYS:
            options[_TEXT_KEYS[key]] = value
        elif key in _FLAG_KEYS:
            if value.lower() not in _FLAGS:
                raise ValueError(f"connection string: {name}={value!r} must be true or false")
            options[_FLAG_KEYS[key]] = _FLAGS[value.lower()]
        else:
            # It may be the rest of a password that contains a semicolon.
            shown = (
                "after the password (put a value with semicolons in quotes)" if "password" in options else repr(name)
            )
            raise ValueError(
                f"connection string: unknown key {shown}; valid keys: Host, Port, Username, Password, ApiKey, UseTls, "
                "TlsCa, TlsCertificate, TlsKey, TlsSkipVerify, AllowPlainPasswords"
            )
    return _Source(hosts, port, cast(ClientOptions, options))


def _from_environment(environment: Mapping[str, str], given: ClientOptions) -> _Source:
    """Selects the cluster and the login in the same order as the CLI."""
    variables = {name: value for name, value in environment.items() if value}
    port = _port("PHOENIXMLDB_PORT", variables.get("PHOENIXMLDB_PORT", str(PORT_DEFAULT)))
    context = _context(variables, port)

    options: ClientOptions = {}
    if (tls := context.get("tls")) is not None:
        options["tls"] = True
        options["tls_ca"] = tls.get("ca")
        options["tls_certificate"] = tls.get("certificate")
        options["tls_key"] = tls.get("key")
        options["tls_skip_verify"] = tls.get("skip_verify", False) and not given.get("tls_ca")
    if ca := variables.get("PHOENIXMLDB_TLS_CA"):
        options["tls_ca"] = ca
        options["tls_skip_verify"] = False

    if not given.keys() & {"password", "api_key", "token_callback"}:
        user = given.get("user") or variables.get("PHOENIXMLDB_USER")
        secret = variables.get("PHOENIXMLDB_SECRET")
        if secret is None and (file := variables.get("PHOENIXMLDB_SECRET_FILE")):
            secret = _read_secret(file)
        if secret is None and "secret_file" in context and user in (None, context.get("user")):
            # That file has a refresh token, which only the CLI may use and no node must receive.
            if "provider" in context:
                raise ValueError("the client cannot use the sign-in of `login --oidc`; pass token_callback or api_key")
            user = context.get("user")
            secret = _read_secret(context["secret_file"])
        options["user"] = user
        options["password" if user else "api_key"] = secret
    return _Source(context.get("endpoints", ["127.0.0.1"]), port, options)


def _context(variables: Mapping[str, str], port: int) -> Mapping[str, Any]:
    directory = variables.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")  # noqa: PTH111 (never raises)
    path = Path(variables.get("PHOENIXMLDB_CONTEXTS") or Path(directory, "phoenixmldb", "contexts.toml"))
    endpoints = [part.strip() for part in variables.get("PHOENIXMLDB_ENDPOINTS", "").split(",") if part.strip()]
    try:
        file = tomllib.loads(path.read_text(encoding="utf-8-sig"))
    except (OSError, ValueError) as error:
        if not endpoints and not isinstance(error, FileNotFoundError):
            raise ValueError(f"cannot read the contexts in {path}: {error}") from error
        file = {}
    contexts: dict[str, Mapping[str, Any]] = file.get("contexts", {})

    if endpoints:
        # A saved login is sent only to the addresses for which it was made.
        complete = [part if "://" in part else str(Address.parse(part, False, port)) for part in endpoints]
        logins = (known for known in contexts.values() if known.get("endpoints") == complete and "secret_file" in known)
        return next(logins, {"endpoints": endpoints})
    name = variables.get("PHOENIXMLDB_CONTEXT")
    if name is not None and name not in contexts:
        raise ValueError(f"context {name!r} does not exist in {path}; run: phoenixmldb-cluster context ls")
    return contexts.get(name or file.get("current", ""), {})


def _read_secret(path: str) -> str:
    try:
        secret = Path(path).read_text(encoding="utf-8-sig").removesuffix("\n")
    except OSError as error:
        raise ValueError(f"cannot read the secret file: {error}") from error
    except UnicodeError:
        secret = ""
    if not secret or "\n" in secret:
        raise ValueError(f"the secret file {path} must contain exactly one line of UTF-8 text")
    return secret
