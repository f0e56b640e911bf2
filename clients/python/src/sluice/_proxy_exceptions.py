"""Reads `NO_PROXY` as `sluice forward` does. The standard library ignores address ranges."""

from __future__ import annotations

import ipaddress
import re

_WITH_PORT = re.compile(r"\[(.+)\](?::(\d+))?|([^:]+):(\d+)")


def is_excepted(host: str, port: int, no_proxy: str) -> bool:
    return any(_matches(host.lower(), port, entry) for entry in re.findall(r"[^\s,]+", no_proxy.lower()))


def _matches(host: str, port: int, entry: str) -> bool:
    """An entry is `*`, an address range, or an address or domain with an optional port."""
    if entry == "*":
        return True
    if parts := _WITH_PORT.fullmatch(entry):
        entry = parts[1] or parts[3]
        if (parts[2] or parts[4]) not in (None, str(port)):
            return False
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return f".{host}".endswith("." + re.sub(r"^\*?\.", "", entry))
    try:
        return address in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        return False
