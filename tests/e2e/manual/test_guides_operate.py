"""test_guides_operate.py - the first examples of the guides to access control and monitoring print what they show."""
import pathlib

import pytest

from pages import blocks, section, shell
from sluice_node import WORK, free_port


@pytest.mark.parametrize("page, title", [("docs/operate/auth.md", "Give a producer a token"),
                                         ("docs/operate/monitoring.md", "Read the metrics")])
def test_example(page: str, title: str) -> None:
    text, port = section(page, title), free_port()
    [script], [output] = blocks(text, "sh"), blocks(text, "text")
    where = pathlib.Path(WORK, pathlib.Path(page).stem)
    where.mkdir()
    # The examples use the default ports, which tests cannot share.
    script = script.replace("7480", str(free_port())).replace("echo '", "echo 'ingest: { port: %d }\n" % port)
    script = script.replace("sluice send", "sluice send --address 127.0.0.1:%d" % port)
    shell("trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT\n" + script + "kill $!; wait $!", where,
          output.splitlines())
