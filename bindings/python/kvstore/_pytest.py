"""Fixtures, which pytest finds through the package's entry point."""
from collections.abc import Iterator

import pytest

from . import Client
from .testing import temporary_node


@pytest.fixture
def kvstore_url() -> Iterator[str]:
    """The URL of a new, empty node."""
    with temporary_node() as url:
        yield url


@pytest.fixture
def kvstore_client(kvstore_url: str) -> Iterator[Client]:
    """A client of a new, empty node."""
    with Client(kvstore_url, environment={}) as client:
        yield client
