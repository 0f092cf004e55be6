"""Puts texts, styles and scripts into pages that load nothing."""

from __future__ import annotations

import base64
import hashlib
import html
from collections.abc import Iterable
from importlib.resources import files
from pathlib import Path
from typing import Final
from urllib.parse import quote

from checker.traces.lines import one_line

_PAGE: Final = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'sha256-{hash}'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<style>{style}</style>
</head>
<body>
{body}
</body>
</html>
"""


def read_asset(name: str) -> str:
    """Return the content of a file in the folder `page`."""
    return files("checker.views").joinpath("page", name).read_text(encoding="utf-8")


def hash_for_policy(text: str) -> str:
    """Return the hash by which a content security policy allows the script or style *text*."""
    return base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()


def escaped(text: str) -> str:
    """Return *text* on one line, without markup."""
    return html.escape(one_line(text))


def link_to(path: Path | str, text: str) -> str:
    """Return the markup of a link to a file."""
    return f'<a href="{quote(Path(path).as_posix(), errors="surrogateescape")}">{escaped(text)}</a>'


def static_page(title: str, style: str, body: Iterable[str]) -> str:
    """Return a page without scripts. *title* and the lines of *body* are markup."""
    return _PAGE.format(hash=hash_for_policy(style), title=title, style=style, body="\n".join(body))
