"""A bank with one account, replicated by raftframe. It is the example application: everybody understands its errors."""

from typing import TYPE_CHECKING

from bank_app.app import BankingApp, Credit, Debit, Query
from raftframe.exports import lazy_getattr

if TYPE_CHECKING:  # imported when it is first used
    from bank_app.servers import MemoryBankTellerServer
else:
    __getattr__ = lazy_getattr(__name__)

__all__ = ["BankingApp", "Credit", "Debit", "MemoryBankTellerServer", "Query"]
