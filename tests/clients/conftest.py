"""conftest.py - the fixture that gives the cases of the conformance suite their adapters."""
from collections.abc import Iterator

import pytest

pytest.register_assert_rewrite("programs_rig", "group_rig", "example_rig")

from adapters import LANGUAGES, Pool
from programs_rig import Programs


@pytest.fixture(scope="session")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Programs]:
    pools = [Pool(language, tmp_path_factory.mktemp(language)) for language in LANGUAGES]
    yield Programs(pools)
    for pool in pools:
        pool.close()
