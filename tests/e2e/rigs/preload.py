"""preload.py - runs a program with some functions of the C library replaced."""
import os
import subprocess

from sluice_node import WORK


def preload(name: str, source: str) -> list[str]:
    """Compiles the C source once, and returns the words to put before a command. More variables may follow them."""
    library = os.path.join(WORK, name + ".so")
    if not os.path.exists(library):
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=source.encode(), check=True)
    return ["env", "LD_PRELOAD=" + library,
            "ASAN_OPTIONS=" + os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"]
