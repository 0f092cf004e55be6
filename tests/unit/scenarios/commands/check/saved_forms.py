"""The forms of a saved counterexample, and the outcome of running one."""

import runpy
import warnings

FORMS = {"scenario": "--write=saved.scenario", "pytest": "--write=test_saved.py", "trace": "--trace=saved.json"}


def outcome(call, form):
    """Return whether the saved file fails, and its output."""
    if form != "pytest":
        code, output, *_ = call(*(("run", "saved.scenario") if form == "scenario" else ("replay", "saved.json")))
        assert code in (0, 1), output
        return bool(code), " ".join(output.split())
    (test,) = (value for name, value in runpy.run_path("test_saved.py").items() if name.startswith("test_"))
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            test()
        except AssertionError as error:
            return True, str(error)
    return False, " ".join(str(one.message) for one in caught)
