"""One search from the question to the report.

1. `problem` has the question, and `strategy` the kinds of search that a user can choose.
2. `reduced` runs the default search, in which `portfolio` lets the three `methods` take turns.
3. `run_search` runs any search, `confirm` replays what it has found, and `report` has the result. `evidence` and
   `scope` fill in the `facts` about what the verdict covers, and `wording` has every sentence.
4. `liveness` checks temporal properties on the graph of a full search.
5. `step_comparison` repeats some steps in another process.
6. `resuming` checks that a checkpoint still fits the properties.
7. `alone` searches a replicated application first, and `phases` is the search without bounds.
"""
