"""handler_runner.py - starts sluice-runner for a test, on a port that it chooses itself."""
import contextlib
import os
import re
import subprocess
import tempfile

from sluice_node import BIN, WAIT_S, WORK, expect, expect_equal, wait_until

RUNNER = os.path.join(BIN, "sluice-runner")


@contextlib.contextmanager
def runner(*arguments):
    """Gives its port."""
    with tempfile.NamedTemporaryFile("r", dir=WORK) as log, open(log.name, "a") as out:
        process = subprocess.Popen([RUNNER, "--listen", "127.0.0.1:0", *arguments], stdout=out, stderr=out)

        def port():
            log.seek(0)
            said = log.read()
            expect(process.poll() is None, "the runner has ended:", said)
            return re.search(r"serving .* at http://127.0.0.1:(\d+)\n", said)
        try:
            yield int(wait_until(port, "the runner")[1])
        finally:
            process.terminate()
            expect_equal(process.wait(WAIT_S), 0, "the runner's exit code")
