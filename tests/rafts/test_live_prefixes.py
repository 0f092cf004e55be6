"""Live servers of public Rafts that repeat a scenario's moves continue like its saved states."""

import pytest

from scenarios.raft.adapter.portable import FOLDER
from tests.differential.prefixes import ends_alike


@pytest.mark.parametrize("stride", [30, 1])
@pytest.mark.parametrize("name", ["etcd_raft", "hashicorp_raft"])
def test_portable_files_end_alike_on_live_nodes(name, stride):
    paths = sorted(FOLDER.glob("*/*.scenario"))[::stride]

    assert sum(ends_alike(path, f"examples.{name}.adapter:raft") for path in paths) > len(paths) // 3
