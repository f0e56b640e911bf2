from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

from ._proxy_exceptions import is_excepted


@dataclass(frozen=True, slots=True, repr=False)
class Proxy:
    host: str
    port: int
    headers: Mapping[str, str]


def proxy_for(option: object, scheme: str, host: str, port: int) -> Proxy | None:
    """Resolves the client's option `proxy` for one address."""
    if option is None or option is False:
        return None
    if isinstance(option, str):
        return _parse(option)
    if option is not True:
        raise TypeError(f"proxy must be a URL or a bool, not {type(option).__name__}")
    # Importing this module is slow, and few programs need it.
    from urllib.request import getproxies_environment

    variables = getproxies_environment()
    url = variables.get(scheme)
    return None if url is None or is_excepted(host, port, variables.get("no", "")) else _parse(url)


def _parse(url: str) -> Proxy:
    # The error omits the URL, which may contain a password.
    invalid = ValueError("A proxy's URL must have the form 'http://[user:password@]host:port'")
    try:
        parts = urlsplit(url if "://" in url else f"http://{url}")
        port = parts.port or 80
    except ValueError:
        raise invalid from None
    if parts.scheme != "http" or not parts.hostname or parts.path.strip("/") or parts.query or parts.fragment:
        raise invalid
    if parts.username is None:
        return Proxy(parts.hostname, port, {})
    credentials = b64encode(unquote(f"{parts.username}:{parts.password or ''}").encode()).decode()
    return Proxy(parts.hostname, port, {"Proxy-Authorization": f"Basic {credentials}"})
