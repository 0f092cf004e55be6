"""The bank's clients write histories that the checker can judge."""

from __future__ import annotations

from pathlib import Path
from typing import cast

from bank_app.app import BankingApp, Credit, Debit, Operation, Query
from bank_app.client import ask_bank
from checker.linearizability.formats import read_history
from checker.linearizability.judge import judge
from checker.linearizability.models import MODELS
from raftframe.client import Client, HistoryFile
from raftframe.effects import Done, Outcome, Refused, Unknown


class Bank:
    """Stands for a client, with the bank in the same process. Every answer has the same delay: none."""

    name = "ann"
    balance = 0

    def ask(self, operation: Operation, *, timeout_s: float) -> Outcome:
        """Return the answer, refuse a credit of 1, and lose the answer to a credit of 2."""
        if operation == Credit(1):
            return Refused("no")
        applied = BankingApp().apply(self.balance, operation)
        self.balance = cast(int, applied.state)
        return Unknown() if operation == Credit(2) else Done(applied.answer)


def test_a_history_of_the_bank_is_linearizable(tmp_path: Path) -> None:
    """It has answers, refusals by the bank and by the cluster, and an unknown outcome."""
    file, bank = HistoryFile(tmp_path / "calls.jsonl", {"object": "account"}), Bank()
    operations = [Credit(10), Debit(30), Credit(1), Credit(2), Query(), Debit(12)]

    for operation in operations:
        ask_bank(cast(Client, bank), operation, file)
    file.fault("s1 is killed")
    file.close()

    history = read_history((tmp_path / "calls.jsonl").read_text(encoding="utf-8"))
    assert [call.answer for call in history.calls] == [10, "refused: the balance is only 10", None, 12, 0]
    assert [fault.text for fault in history.faults] == ["s1 is killed"]
    assert judge(history.calls, MODELS["bank"]).verdict == "pass"
