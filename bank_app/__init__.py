"""A bank with one account, replicated by raftframe. It is the example application: everybody understands its errors."""

from importlib import import_module

from bank_app.app import BankingApp, Credit, Debit, Query
from bank_app.servers import MemoryBankTellerServer

__all__ = ["BankingApp", "Credit", "Debit", "MemoryBankTellerServer", "Query"]

import_module("bank_app.deprecated")
