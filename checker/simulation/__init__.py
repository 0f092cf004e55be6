"""Random simulation: runs that only go forward.

A run does not save its state after each step. Looking ahead and branching would find a few bugs in fewer events. But
each step would have to save and compare a state, and on third-party code that costs more than it gains.
"""

from checker.runs import NO_BOUND as NO_BOUND
from checker.runs import RECOVERS as RECOVERS
