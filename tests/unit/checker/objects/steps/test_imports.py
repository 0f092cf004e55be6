"""All nodes share one import of a module, so it cannot see the environment of one node."""

import os
import sys
from importlib import import_module

import pytest

from checker import ObjectSystem, UsageError

MODULES = {
    "quorum_reader": "import os\nQUORUM = os.environ.get('QUORUM', 'unset')\n",
    "quorum_user": "from quorum_reader import QUORUM\n",
    "quorum_setter": "import os\nos.environ['QUORUM'] = '2'\nfrom quorum_reader import QUORUM\n",
}


@pytest.fixture(autouse=True)
def _modules(tmp_path, monkeypatch):
    for name, text in MODULES.items():
        (tmp_path / f"{name}.py").write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    yield
    os.environ.pop("QUORUM", None)
    for name in MODULES:
        sys.modules.pop(name, None)


def quorum_after(variable, module):
    def make(_name, _node):
        os.environ[variable] = "1"
        return {"quorum": import_module(module).QUORUM}

    return ObjectSystem(["a"], make).initial("a")["quorum"]


@pytest.mark.parametrize("module", ["quorum_reader", "quorum_user"])
def test_an_import_that_reads_a_variable_of_the_node_is_refused(module):
    with pytest.raises(UsageError, match="sets the environment variable 'QUORUM'"):
        quorum_after("QUORUM", module)


@pytest.mark.parametrize(("module", "quorum"), [("quorum_reader", "unset"), ("quorum_setter", "2")])
def test_an_import_reads_any_other_variable_as_in_python(module, quorum):
    assert quorum_after("OTHER", module) == quorum
