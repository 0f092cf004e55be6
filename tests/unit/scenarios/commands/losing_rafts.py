"""A rule of the small Raft, and the conformance scenarios that fail without it."""

UP_TO_DATE = "return (log_term, index) >= (self.term_at(len(self.log)), len(self.log))"
LOSERS = [f"portable/elections/{name}" for name in ("longer_log_of_an_older_term_loses", "missing_entry_loses")]
