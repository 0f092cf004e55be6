"""The examples of older releases, with their baselines. Never edit them: a user's project does not change either."""

import shutil

from .support import FILES

EXAMPLES = FILES / "examples"


def copy_examples(commit, project):
    """Copy the stored examples of *commit* to the folder `examples` of *project*, and return that folder."""
    (project / "pyproject.toml").write_text("")
    return shutil.copytree(EXAMPLES / commit, project / "examples")
