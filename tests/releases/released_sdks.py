"""The digests by which `init` recognises the SDK of a release. Run this module after adding one to `RELEASES`."""

import tempfile
from pathlib import Path

from scenarios.commands.projects.scaffold import RELEASED_FILES, digest_of

from .support import RELEASES, source_of


def digests_of_releases():
    """Return the text of the list, from the history of the repository."""
    with tempfile.TemporaryDirectory() as folder:
        for release in [*RELEASES][[*RELEASES].index("0.4.0") :]:
            source_of(release, Path(folder, release), "sdk")
        digests = {digest_of(file.read_bytes()) for file in Path(folder).rglob("*") if file.is_file()}
    return "".join(f"{digest}\n" for digest in sorted(digests))


if __name__ == "__main__":
    RELEASED_FILES.write_text(digests_of_releases(), encoding="utf-8")
