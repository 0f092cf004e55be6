"""The modules that protoc generates for bank.proto. Generated code fits only some versions, so none is kept."""

import atexit
import importlib
import shutil
import sys
import tempfile
from pathlib import Path

from grpc_tools import protoc

_FOLDER = tempfile.mkdtemp(prefix="stubs")
atexit.register(shutil.rmtree, _FOLDER, ignore_errors=True)
_OPTIONS = f"-I{Path(__file__).parent}", f"--python_out={_FOLDER}", f"--grpc_python_out={_FOLDER}"
assert protoc.main(["protoc", *_OPTIONS, "bank.proto"]) == 0
sys.path.append(_FOLDER)
messages, services = map(importlib.import_module, ("bank_pb2", "bank_pb2_grpc"))
sys.path.remove(_FOLDER)
