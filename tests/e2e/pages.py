"""pages.py - takes the commands of the manual out of its pages, and runs them as a reader would.

They run verbatim, in a directory of their own; only the ports and the place of the programs are replaced.
"""
import os
import re
import subprocess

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


def commands_of(page, ports, name, status, words, title="Try it on one machine"):
    """Runs the commands of the section with this title, at other ports; `status` is the configuration whose node must
    be healthy in the end."""
    where = os.path.join(WORK, name)
    commands = blocks(section(page, title), "sh")
    expect_equal(len(commands), 1, "blocks of sh")
    script = re.sub(ports, str(free_port() // 100), commands[0])
    expect(script != commands[0], "ports in the commands")
    # Faster than anybody types: what is killed holds its directory until it is gone.
    script = re.sub(r"^kill -9 (%\d+)", r"kill -9 \1; wait \1 || true", script, flags=re.MULTILINE)
    os.mkdir(where)
    end = """
until sluice cluster status --config %s; do sleep 0.1; done
nodes=$(jobs -p)
kill $nodes || true                     # one may have been killed above
for node in $nodes; do wait $node || { e=$?; [ $e = 137 ] || { echo "a daemon ended with $e"; exit 1; }; }; done
""" % status
    shell("trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT\n" + script + end, where, words)
