"""The reference of commands and flags, made from their help texts."""

import inspect
import re
from unittest.mock import Mock

import click

from raftframe_entry import pytest_addoption
from scenarios.cli import COMMANDS, raftframe

from .reference_tables import escaped, table


def commands():
    """Yield an overview, and a section for each command."""
    root = click.Context(raftframe, info_name="raftframe")
    yield from table(("command", "purpose"), ((f"[`{name}`](#raftframe-{name})", it) for name, it in COMMANDS.items()))
    for name in COMMANDS:
        command = raftframe.get_command(root, name)
        context = click.Context(command, root, name)
        usage = " ".join([context.command_path, *command.collect_usage_pieces(context)])
        yield f"## raftframe {name}\n\n```text\n{usage}\n```\n"
        for paragraph in inspect.cleandoc(command.help).split("\n\n"):
            is_verbatim = paragraph.startswith("\b")
            yield f"```text{paragraph[1:]}\n```\n" if is_verbatim else f"{_markdown(paragraph)}\n"
        yield from _flags(command, context)


def _flags(command, context):
    groups, heading = {}, "flag"
    for option in command.params:
        if isinstance(option, click.Option) and not option.hidden:
            heading = getattr(command, "headings", {}).get(option.opts[0], heading)
            text = " ".join((option.help or "").split()) + (
                f" Default: {option.default}." if option.show_default else ""
            )
            groups.setdefault(heading, []).append((f"`{option.get_help_record(context)[0]}`", _markdown(text)))
    for heading, rows in groups.items():
        yield from table((heading, "effect"), rows)


def _markdown(text):
    return escaped(re.sub(r"`[^`]*`|(--\w[\w-]*|\*\S*)", lambda found: f"`{found[1]}`" if found[1] else found[0], text))


def pytest_options():
    """Yield the table of the options that the plugin adds."""
    pytest_addoption(parser := Mock())
    rows = [
        (f"`{flag} {settings.get('metavar') or '|'.join(settings['choices'])}`", settings["help"])
        for (flag,), settings in parser.getgroup().addoption.call_args_list
    ]
    yield from table(("flag", "effect"), rows)
