"""The Go SDK and the messages of raftframe agree on the keys of their phrases."""

import re

from .repository import ROOT, modules

PASSED_AS_VARIABLES = {"faults_at", "timers", "without"}


def test_the_go_sdk_has_a_phrase_for_each_key():
    source = "".join(path.read_text(encoding="utf-8") for path in modules().values())
    table = (ROOT / "sdk/go/raftframetest/advice.go").read_text(encoding="utf-8")

    keys = {*re.findall(r"""\bphrase\(\s*["'](\w+)""", source)}

    assert {*re.findall(r'(?m)^\t"(\w+)":', table)} == keys | PASSED_AS_VARIABLES
