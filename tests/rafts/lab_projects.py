"""Writes the files of a lab's solution."""

from pathlib import Path

COPIER = Path(__file__).with_name("copier.go.txt").read_text(encoding="utf-8")


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")
