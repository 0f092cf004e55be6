"""A run is a list of moves, and `SampledRun` applies them. A strategy only chooses the next move."""
