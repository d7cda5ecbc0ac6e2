"""The settings of a client."""

import base64
import contextlib
import os
import pathlib
import ssl
import urllib.parse
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from ._errors import ConfigurationError

# A write must not be retried after its idempotency record may have expired.
TIMEOUT_MAX = 3600.0


@dataclass(frozen=True)
class Token:
    """A token from `fscluster token`."""

    token: str = field(repr=False)


@dataclass(frozen=True)
class Password:
    """The name and the password of a role."""

    user: str
    password: str = field(repr=False)


@dataclass(frozen=True)
class Certificate:
    """The PEM files of a client certificate and its private key."""

    certificate: str | os.PathLike[str]
    key: str | os.PathLike[str]


@dataclass
class CallReport:
    """What the client did for one request, over all its attempts."""

    operation: str
    """The name of the call, such as `get` or `commit`."""
    table: str | None
    seconds: float = 0.0
    attempts: int = 0
    """The number of attempts, including those for which no connection could be opened."""
    redirects: int = 0
    """The number of attempts that a node answered with 421."""
    node: str | None = None
    """The `HOST:PORT` of the last attempt."""
    is_direct: bool = False
    """Whether that node was told not to forward the request."""
    is_replayed: bool = False
    """Whether the response is the recorded response to an earlier attempt."""
    status: int | None = None
    """The HTTP status of the last response, if there was any."""
    error: BaseException | None = None
    """The error, including the `row-not-found` that `get` and `delete` do not raise."""


@dataclass(frozen=True)
class Configuration:
    """The cluster to use, and how. All times are in seconds."""

    endpoints: Sequence[str]
    """Some of the nodes, as `https://HOST:PORT` or `HOST:PORT`. `http://` is for clusters with `insecure: true`."""
    identity: Token | Password | Certificate
    authority: str | os.PathLike[str] | None = None
    """The PEM file of the nodes' CA. Without it, the system's CAs are trusted."""
    database: str | None = None
    """Where tables are looked up. The default is the schema `public` of the database `filestore`."""
    schema: str | None = None
    timeout: float = 30.0
    """The time for all attempts of a call, at most one hour."""
    attempt_timeout: float = 10.0
    """The time after which an attempt without a response is given up."""
    connect_timeout: float = 2.0
    routes_to_leaders: bool = True
    """Set it to False if the client can reach only `endpoints`, as behind a load balancer."""
    on_call: Callable[[CallReport], None] | None = None
    """Called on the client's event loop after each request. It must neither block nor raise."""

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] = os.environ) -> Self:
        """Reads `FS_ENDPOINTS`, `FS_CA`, and either `FS_USER` with `FS_PASSWORD` or `FS_TOKEN`.

        Raises `ConfigurationError` if a variable is missing. Use `dataclasses.replace` to change other settings.
        """
        identity: Token | Password
        try:
            endpoints = environment["FS_ENDPOINTS"].split(",")
            if "FS_USER" in environment:
                identity = Password(environment["FS_USER"], environment["FS_PASSWORD"])
            else:
                identity = Token(environment["FS_TOKEN"])
        except KeyError as error:
            raise ConfigurationError(f"Set {error.args[0]} to select a cluster and a user.") from None
        return cls(endpoints, identity, authority=environment.get("FS_CA"))


class Endpoint(NamedTuple):
    """A node's address. It has no scheme, so that no response can make the client send credentials in plain text."""

    host: str
    port: int

    @classmethod
    def parse(cls, address: str) -> Self | None:
        """Returns None unless the address is `HOST:PORT`, optionally after `https://` or `http://`."""
        try:
            url = urllib.parse.urlsplit(address if "://" in address else "https://" + address)
            if url.scheme not in ("https", "http") or not url.hostname or not url.port or url.path not in ("", "/"):
                return None
            return cls(url.hostname.encode("idna").decode(), url.port)
        except ValueError:
            return None

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_endpoints(configuration: Configuration) -> list[Endpoint]:
    if isinstance(configuration.endpoints, str) or not configuration.endpoints:
        raise ConfigurationError("`endpoints` must be a list of at least one address, such as ['https://127.0.0.1:7101'].")
    endpoints = []
    for address in configuration.endpoints:
        endpoint = Endpoint.parse(address)
        if endpoint is None:
            raise ConfigurationError(f"`{address}` is not a valid address. Use the form https://HOST:PORT.")
        endpoints.append(endpoint)
    return endpoints


def check_timeout(name: str, seconds: float) -> float:
    if not 0 < seconds <= TIMEOUT_MAX:
        raise ConfigurationError(f"`{name}` must be above 0 and at most {TIMEOUT_MAX:.0f} seconds, but is {seconds}.")
    return seconds


class TLSFiles:
    """Follows the files of the CA, the certificate and the key, so that a client survives a renewal and a rotation of the CA.

    Creating it raises `ConfigurationError` if they are invalid.
    """

    def __init__(self, configuration: Configuration) -> None:
        self._configuration = configuration
        self._contents = self._read()
        self._context = _tls_context(configuration)
        self.is_secure = self._context is not None

    def current_context(self) -> ssl.SSLContext | None:
        """Returns the context for a new connection, or None for plain text. While the files are unusable, it is the previous one."""
        contents = self._read()
        if contents != self._contents:
            with contextlib.suppress(ConfigurationError):
                self._context = _tls_context(self._configuration)
                self._contents = contents
        return self._context

    def _read(self) -> list[bytes] | None:
        """Returns None if a file cannot be read."""
        identity = self._configuration.identity
        paths = [self._configuration.authority]
        if isinstance(identity, Certificate):
            paths += [identity.certificate, identity.key]
        try:
            return [pathlib.Path(path).read_bytes() for path in paths if path is not None]
        except OSError:
            return None


def _tls_context(configuration: Configuration) -> ssl.SSLContext | None:
    """Returns None if all endpoints use plain text."""
    identity = configuration.identity
    is_plain = [address.startswith("http://") for address in configuration.endpoints]
    if all(is_plain) and not isinstance(identity, Certificate):
        return None
    if any(is_plain):
        raise ConfigurationError("`http://` cannot be combined with `https://` or with a client certificate.")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.set_alpn_protocols(["h2"])
    try:
        if configuration.authority is None:
            context.load_default_certs()
        else:
            context.load_verify_locations(configuration.authority)
    except OSError as error:
        raise ConfigurationError(f"Cannot load the CA from {configuration.authority}: {error}") from error
    if isinstance(identity, Certificate):
        try:
            context.load_cert_chain(identity.certificate, identity.key)
        except OSError as error:
            raise ConfigurationError(f"Cannot load {identity.certificate} and {identity.key}: {error}") from error
    return context


def authorization(identity: Token | Password | Certificate) -> str | None:
    """Returns the value of the header `authorization`."""
    if isinstance(identity, Password):
        return "Basic " + base64.b64encode(f"{identity.user}:{identity.password}".encode()).decode()
    if isinstance(identity, Certificate):
        return None
    token = identity.token.strip()
    if not token or not token.isascii() or not token.isprintable():
        raise ConfigurationError("The token is empty or has invalid characters. Create one with `fscluster token`.")
    return "Bearer " + token
