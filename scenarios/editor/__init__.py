"""Support for scenario files in editors (docs/guides/editors.md).

`document.py`, `completion.py` and `navigation.py` answer questions about a text, and know no protocol. `server.py`
offers them through the Language Server Protocol. None of these imports code of the user: `worker.py` does, in a process
of its own. `syntax.py` derives highlighting from the tables of the language, for `lexer.py` and for VS Code.
"""
