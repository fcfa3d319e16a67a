"""The examples of the guides to durability, the archive, backups, retention and auditing, run against one node."""
import json
import re
import time
from pathlib import Path

from pages import blocks, section, shell
from sluice_node import WAIT_S, Node, wait_until

# What differs between runs: sizes, hashes and signatures, numbers, and the widths of columns.
VARYING = [(r"[\d.]+ (?:[KMG]i)?B\b", "#"), (r"[A-Za-z0-9+/]{32,}=*", "#"), (r"\d+", "#"), (r" +", " ")]


def stable(text: str) -> str:
    for pattern, replacement in VARYING:
        text = re.sub(pattern, replacement, text)
    return text


def expect_shown(shown: str, output: str) -> None:
    """Checks that the output has the lines that a page shows, in order. Three dots stand for omitted text."""
    rest = stable(output)
    for part in filter(None, map(str.strip, re.split(r"\n|\.\.\.", stable(shown)))):
        assert part in rest, output
        rest = rest.partition(part)[2]


def run(node: Node, script: str) -> str:
    """Runs a page's commands with this node's port, configuration and bucket."""
    script = script.replace("sluice send", f"sluice send --address 127.0.0.1:{node.port}")
    script = script.replace("/etc/sluice/sluiced.yaml", node.config).replace("--timeout 30", f"--timeout {WAIT_S:.0f}")
    script = script.replace("s3://ticks/prod", node.keys["archive.url"]).replace("runuser -u sluice -- ", "")
    exports = f"export SLUICE_SOCKET={node.socket} SLUICE_KEYS_FILE={node.keys['encryption.keys_file']}\n"
    return shell(exports + script, node.home, [])


def example(node: Node, page: str, title: str) -> str:
    """Runs the first commands of a section, and compares their output with the first output that the section shows."""
    text = section(f"docs/{page}.md", title).replace("/mnt/backup", "./backup")
    text = text.replace("/var/lib/sluice", "./" + title.replace(" ", "-"))  # each restore needs an empty directory
    output = run(node, blocks(text, "sh")[0])
    for shown in blocks(text, "text")[:1]:
        expect_shown(shown, output)
    return output


def trade(name: str, time_ns: int) -> str:
    return json.dumps({"type": "trade", "source": "desk", "id": name, "timestamp": time_ns, "symbol": "AAPL",
                       "price": 187.5, "size": 100})


def test_the_examples_print_what_the_guides_show(tmp_path: Path) -> None:
    keys, bucket = tmp_path / "keys", tmp_path / "bucket"
    keys.touch(0o600)
    keys.write_text("2026-12 " + bytes(range(32)).hex() + "\n")
    bucket.mkdir()
    with Node(archive__url=str(bucket), encryption__keys_file=str(keys), log__pack_padded_after_s=86400) as node:
        example(node, "operate/jobs", "Wait for the jobs")
        run(node, "sluice audit checkpoint > monday.checkpoint")
        Path(node.home, "trade.json").write_text(trade("T-1", time.time_ns()))
        sent = example(node, "concepts/guarantees", "The same event")
        assert re.findall(r"duplicates +(\d+)", sent) == ["0", "1"]
        future = trade("T-3", 2 * time.time_ns())
        node.cli("send", "--address", f"127.0.0.1:{node.port}", "-", text=future.encode(), code=1)
        node.cli("wait", "--for", "signed")

        example(node, "concepts/guarantees", "Accounts")
        example(node, "operate/archive", "Check the archive")
        for title in ("The table of refusals", "Single refusals", "The life of an event"):
            example(node, "operate/refusals", title)
        example(node, "operate/retention", "Limit the age of events")
        node.cli("wait", "--for", "trail")
        example(node, "operate/audit", "List the entries")
        for title in ("Backup", "Restore", "Restore from a bucket"):
            example(node, "operate/backup", title)
        for title in ("Signed checkpoints", "Prove an event", "Prove that the log has only grown",
                      "Verify a copy of the log"):
            example(node, "operate/proofs", title)

        # `sluice wait` has no goal for the job that publishes checkpoints.
        newest = Path(node.home, "friday.checkpoint").read_bytes()
        wait_until(lambda: any(bucket.glob("tree/*.tiles")) and any(bucket.glob("signers/*.pub")) and
                   newest in map(Path.read_bytes, bucket.glob("checkpoints/*.note")), "the checkpoints are published")
        example(node, "operate/archive", "Test a restore")
        example(node, "operate/archive-recovery", "Find and repair damage")
        example(node, "operate/encryption", "Rotate a key")
