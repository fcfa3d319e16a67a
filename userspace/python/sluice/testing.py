"""A local cluster for a program's tests, run by `sluice dev`.

    with sluice.testing.DevCluster() as cluster:
        client = sluice.Client(profile=cluster.profile)
"""
import json
import os
import selectors
import subprocess
import tempfile
from typing import Any

from ._credentials import Path
from ._errors import UnavailableError

__all__ = ["DevCluster"]


class DevCluster:
    """Starts 1, 3 or 6 nodes on free ports, and returns when they give receipts.

    tls         The nodes require TLS and the profile's certificate.
    directory   Keeps the data there. By default, the data is deleted at the end.
    command     The program `sluice`, if it is not on the PATH.
    timeout     The limit in seconds for starting and for stopping.

    `profile` is the argument for Client, and `console` is a URL. `nodes` has a dict for each node, with the fields that
    `sluice dev --json` prints, such as `pid` and `ingest`.
    """

    def __init__(self, nodes: int = 1, *, tls: bool = False, directory: Path | None = None, command: Path = "sluice",
                 timeout: float = 120.0) -> None:
        words = [os.fspath(command), "dev", "--nodes", str(nodes), "--port", "0", "--json"]
        words += ["--tls"] * tls + (["--dir", os.fspath(directory)] if directory else [])
        self._timeout = timeout
        with tempfile.TemporaryFile() as messages:
            self._process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=messages)
            try:
                started = self._read_start()
            except BaseException:
                self.close()
                raise
            if not started:
                self.close()
                messages.seek(0)
                why = messages.read().decode(errors="replace").strip() or f"no response within {timeout:g} s"
                raise UnavailableError(f"`sluice dev` has not started: {why}")
        self.profile: str = started["profile"]
        self.console: str = started["console"]
        self.nodes: list[dict[str, Any]] = started["nodes"]

    def _read_start(self) -> Any:
        assert self._process.stdout
        with selectors.DefaultSelector() as selector:
            selector.register(self._process.stdout, selectors.EVENT_READ)
            line = self._process.stdout.readline() if selector.select(self._timeout) else b""
        return json.loads(line) if line else None

    def close(self) -> None:
        """Stops all nodes."""
        with self._process:
            self._process.terminate()
            try:
                self._process.wait(self._timeout)
            finally:
                self._process.kill()

    def __enter__(self) -> "DevCluster":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
