"""The Pygments lexer of scenario files, for Sphinx, MkDocs and `pygmentize`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from pygments.lexer import Lexer
from pygments.token import Comment, Keyword, Name, Number, Operator, String, Text

from scenarios.editor.syntax import TokenKind, tokens_of_line

_TOKENS: Final[dict[TokenKind, Any]] = {  # Any: a type of token
    "comment": Comment.Single,
    "header": Name.Tag,
    "title": String.Doc,
    "verb": Keyword,
    "keyword": Operator.Word,
    "string": String.Double,
    "variable": Name.Variable,
    "field": Name.Attribute,
    "type": Name.Class,
    "server": Name.Builtin,
    "constant": Name.Constant,
    "number": Number,
    "operator": Operator,
}


class ScenarioLexer(Lexer):  # type: ignore[misc,unused-ignore]  # Pygments has no annotations
    """Highlights raftframe's scenario files."""

    name = "raftframe scenario"
    aliases = ("scenario", "raftframe")
    filenames = ("*.scenario",)

    def get_tokens_unprocessed(self, text: str) -> Iterator[tuple[int, Any, str]]:
        """Yield the place, the type and the text of each token."""
        begin = done = 0
        for line in text.split("\n"):
            for start, end, kind in tokens_of_line(line):
                if begin + start > done:
                    yield done, Text, text[done : begin + start]
                yield begin + start, _TOKENS[kind], line[start:end]
                done = begin + end
            begin += len(line) + 1
        if done < len(text):
            yield done, Text, text[done:]
