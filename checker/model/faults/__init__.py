"""The faults and demands of a test. A test has each one that its system supports, unless `without` names it.

To add a fault or a demand:

1. Add its row to `table.py`. Its events are declared beside it, in `write_faults.py` or `socket_faults.py`.
2. Carry it out in the system, and ask `left_out(system)` there. A system that lacks something for it says so in its
   `_not_tried`.
3. List it in the changelog, because every test now has it.

The row is all that the rest needs: `without`, the hints of errors, the default budgets of random runs, the words of a
trace, the line of a report that names the fault, and the reference.
"""
