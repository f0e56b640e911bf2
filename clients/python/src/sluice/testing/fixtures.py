"""The pytest plugin, which installing the package registers."""

from collections.abc import Iterator

import pytest

from .._client import Sluice
from ._broker import TestBroker
from ._django import rejecting_escapes
from ._jobs import TestJobs
from ._outbox_rows import begin_test


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    begin_test()


@pytest.fixture(scope="session")
def sluice_broker() -> Iterator[TestBroker]:
    """One real broker for the whole test session."""
    with TestBroker() as broker:
        yield broker


@pytest.fixture
def sluice_client(sluice_broker: TestBroker) -> Iterator[Sluice]:
    """A client of `sluice_broker`. After the test, its workers are stopped and all topics are deleted."""
    client = Sluice(sluice_broker.url)
    with rejecting_escapes() as escapes:
        yield client
        client.close(timeout=0)
    with Sluice(sluice_broker.url) as cleaner:
        for topic in cleaner.request("GET", "/topics")["topics"]:
            cleaner.request("DELETE", f"/topics/{topic}")
    if escapes:
        pytest.fail(escapes[0], pytrace=False)


@pytest.fixture
def sluice_jobs(
    request: pytest.FixtureRequest, sluice_broker: TestBroker, sluice_client: Sluice
) -> Iterator[TestJobs]:
    """Redirects every client in this process to `sluice_broker`. Its `run()` handles the test's jobs."""
    # pytest-django must have enabled the database, whatever the order of the test's arguments.
    for name in {"db", "transactional_db"}.intersection(request.fixturenames):
        request.getfixturevalue(name)
    with TestJobs(sluice_broker) as jobs:
        yield jobs
