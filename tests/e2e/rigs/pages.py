"""pages.py - takes the commands of the manual out of its pages, and runs them as a reader would.

They run verbatim, in a directory of their own; only the ports and the place of the programs are replaced.
"""
import os
import re
import shlex
import subprocess
from typing import Sequence

from sluice_node import BIN, ROOT, WAIT_S, WORK, expect, expect_equal, free_port


def section(name, title):
    """The part of a page below this heading."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as f:
        parts = re.findall(r"^## %s\n(.*?)(?=^## |\Z)" % re.escape(title), f.read(), re.MULTILINE | re.DOTALL)
    expect_equal(len(parts), 1, "sections %s in %s" % (title, name))
    return parts[0]


def blocks(text, language):
    return re.findall(r"^```%s\n(.*?)^```$" % language, text, re.MULTILINE | re.DOTALL)


def shell(script, where, words, wrap=()):
    """Runs commands as a reader would, with the test's programs in PATH; `words` must be in what they print, which is
    returned. `wrap` is a command that starts the shell."""
    env = {k: v for k, v in os.environ.items() if not k.startswith("SLUICE_")}
    env["PATH"] = BIN + ":" + env["PATH"]
    done = subprocess.run([*wrap, "bash", "-e", "-c", script], cwd=where, env=env, text=True,
                          capture_output=True, timeout=4 * WAIT_S, check=False)
    expect_equal(done.returncode, 0, "exit code of the commands\n%s%s" % (done.stdout, done.stderr))
    for word in words:
        expect(word in done.stdout, "not '%s':" % word, done.stdout)
    return done.stdout


def commands_of(page, ports, name, status, words, title):
    """Runs the commands of the section with this title, at other ports; `status` is the configuration whose node must
    be healthy in the end."""
    where = os.path.join(WORK, name)
    commands = "".join(blocks(section(page, title), "sh"))
    script = re.sub(ports, str(free_port() // 100), commands)
    expect(script != commands, "ports in the commands")
    os.mkdir(where)
    end = """
until sluice cluster status --config %s; do sleep 0.1; done
nodes=$(jobs -p)
kill $nodes || true                     # one may have been killed above
for node in $nodes; do wait $node || { e=$?; [ $e = 137 ] || { echo "a daemon ended with $e"; exit 1; }; }; done
""" % status
    printed = shell("trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT\n" + script + end, where, words)
    expect_shown(section(page, title), printed)


def expect_shown(text: str, printed: str) -> None:
    """The page's `text` blocks must be in the output, in order. Numbers and spacing may differ; `...` is any text."""
    at = 0
    for piece in "...".join(blocks(text, "text")).split("..."):
        pattern = r"\s+".join(r"[\d.]+".join(map(re.escape, re.split(r"\d[\d.]*", word))) for word in piece.split())
        found = re.compile(pattern).search(printed, at)
        assert found, "not printed: %s\nin: %s" % (piece, printed[at:])
        at = found.end()


def with_dev_cluster(text: str, name: str, words: Sequence[str], network: Sequence[str] = ()) -> None:
    """Runs the `sh` blocks of a text, and compares its `text` blocks. The first block is the `sluice dev` of the
    reader's other terminal. It gets free ports, unless `network` is a command that enters a network namespace."""
    start, *commands = blocks(text, "sh")
    expect(re.fullmatch(r"sluice dev.*\n", start), "not the start of a cluster:", start)
    where = os.path.join(WORK, name)
    os.mkdir(where)
    script = """trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
export XDG_CONFIG_HOME=$PWD.config TMPDIR=$PWD
coproc { exec %s %s; }
dev=$COPROC_PID
sed '/sluice send/q' <&"${COPROC[0]}"
%s
kill -INT $dev; wait $dev
""" % (start.strip(), "" if network else "--port 0 --name dev", "".join(commands))
    expect_shown(text, shell(script, where, words, network))
    expect_equal(os.listdir(where), [], "files that are left")


def command_words(text: str) -> list[list[str]]:
    """The arguments of each line of the `sh` blocks that starts with `sluice`."""
    lines = "".join(blocks(text, "sh")).replace("\\\n", "").splitlines()
    return [shlex.split(line, comments=True)[1:] for line in lines if line.startswith("sluice ")]


def introduction(name: str) -> str:
    """The part of a page above its first section."""
    with open(os.path.join(ROOT, name), encoding="utf-8") as f:
        return f.read().partition("\n## ")[0]
