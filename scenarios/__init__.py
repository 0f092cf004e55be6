"""The language of scenarios, what runs them, the library of scenario files, the explorer, and the command line."""

from importlib import import_module
from pkgutil import extend_path

# A project may have a folder `scenarios` with modules and without __init__.py: these stay importable beside ours.
__path__ = extend_path(__path__, __name__)

import_module("scenarios.deprecated")
