"""`python -m tests.contract.pipes PROGRAM [ARGUMENT ...]` prints a line for each transcript. A failure exits 1."""

import sys

from tests.contract.pipes import TRANSCRIPTS, first_difference

if __name__ == "__main__":
    if len(sys.argv) < 2:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    differences = {transcript.name: first_difference(sys.argv[1:], transcript) for transcript in TRANSCRIPTS}
    for name, difference in differences.items():
        print(f"pass {name}" if difference is None else f"FAIL {difference}")
    sys.exit(int(any(differences.values())))
