"""`raftframe explore`: a page on which a user clicks through a run.

`server` answers the page, and `tree` keeps the run with its branches. A state of the run is a `ScenarioPosition`, and
an event is a line of a scenario.
"""
