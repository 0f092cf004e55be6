"""The rules of Raft by topic, one class each. The state classes of the roles combine them.

Each rule is a method. With one function for each role, a mutant could not replace a single rule, and a test could not
call it. No rule writes to storage: a search could not run it then, and it could forget a write.
"""
