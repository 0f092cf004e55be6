"""Tests in the folders of the source. Without this file, their packages would hide the real ones."""
