"""Views of a trace: on a terminal, as a page, as a sequence diagram, as JSON.

    render_text(trace, width=100)   one aligned line for each step    print_text(trace) fits the terminal
    render_html(trace)              one self-contained page: a space-time diagram to step through
    render_mermaid(trace)           a sequence diagram for a pull request
    to_json(trace), from_json(text) the trace itself, to store

Each view depends only on the trace: equal traces give equal bytes.

`page/` has the scripts and styles of the pages. The explorer (`scenarios/explorer`) and the page of a history
(`checker/linearizability`) use some of them, too.
"""

from typing import TYPE_CHECKING

from raftframe.exports import lazy_getattr

if TYPE_CHECKING:
    from checker.traces.json_format import TraceFileError, from_json, to_json
    from checker.views.html import render_html
    from checker.views.mermaid import render_mermaid
    from checker.views.text import print_text, render_text
else:
    __getattr__ = lazy_getattr(__name__)  # a search that passes draws no page

__all__ = ["TraceFileError", "from_json", "print_text", "render_html", "render_mermaid", "render_text", "to_json"]
