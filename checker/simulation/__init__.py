"""Random simulation: runs that only go forward."""

from checker.runs import NO_BOUND as NO_BOUND
from checker.runs import RECOVERS as RECOVERS
