"""test_guides_operate.py - the first example of the guide to access control prints what it shows."""
from pathlib import Path

from pages import blocks, section, shell
from sluice_node import free_port


def test_token(tmp_path: Path) -> None:
    text, port = section("docs/operate/auth.md", "Give a producer a token"), free_port()
    [script], [output] = blocks(text, "sh"), blocks(text, "text")
    # The example uses the default port, which tests cannot share.
    script = script.replace("echo '", "echo 'ingest: { port: %d }\n" % port)
    script = script.replace("sluice send", "sluice send --address 127.0.0.1:%d" % port)
    shell("trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT\n" + script + "kill $!; wait $!", tmp_path,
          output.splitlines())
