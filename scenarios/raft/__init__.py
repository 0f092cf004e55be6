"""Raft as a dialect of the scenario language.

* `vocabulary`, `tree`, `reader`, `checks` and `raft.lark` add Raft's words to the language.
* `dialect`, `cluster`, `conditions`, `verbs` and `search` give them their meaning for any Raft.
* `builtin` is the Raft of this project, with its disks, its operators' orders, and the modes `threads` and `udp`.
"""
