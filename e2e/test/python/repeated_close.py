"""
A pytest plugin that closes each closed client again after the last test.

Before 0.9.0, a request that outlasts `close()` returns its connection to the client's pool. The garbage
collector would report that socket during a later test, and fail it. Any other leak still fails a test.
"""

import pytest

from sluice import Sluice

# They outlive the fixture, because a request can outlast the second call too.
closed_clients = []


@pytest.fixture(scope="session", autouse=True)
def _close_again():
    close = Sluice.close

    def close_and_keep(client, *args, **kwargs):
        closed_clients.append(client)
        close(client, *args, **kwargs)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Sluice, "close", close_and_keep)
        yield
    for client in closed_clients:
        client.close()
