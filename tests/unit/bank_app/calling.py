"""Calls the bank's command line."""

from __future__ import annotations

from click.testing import CliRunner, Result

from bank_app.cli import main


def bank(*arguments: object, typed: str = "") -> Result:
    """Return what `bank` does with *arguments*."""
    return CliRunner().invoke(main, [str(argument) for argument in arguments], input=typed)
