"""test_libraries.py - libcurl, libnats and librdkafka are loaded when they are needed, and may be missing until then.

An empty file in LD_LIBRARY_PATH hides a library, because the loader does not look further. tests/systemd/run.sh
installs the real packages while the service runs.
"""
import ctypes.util
import json
import os
import re
import subprocess

from rule_rig import QUICK, ids, put, reaches, send
from sluice_node import BIN, WAIT_S, WORK, Node, expect, expect_equal
from target_servers import Kafka, Nats, Smtp, Webhook

NATS = ctypes.util.find_library("nats") or "libnats.so"
PACKAGES = {"libcurl.so.4": "libcurl4", NATS: NATS.replace(".so.", ""), "librdkafka.so.1": "librdkafka1"}


def hide(name):
    """Returns the directory that hides all three, and the words before a command that is not to find them."""
    directory = os.path.join(WORK, name)
    os.mkdir(directory)
    for library in PACKAGES:
        open(os.path.join(directory, library), "wb").close()
    return directory, ("env", "LD_LIBRARY_PATH=" + directory)


def run(wrap, program, *args):
    return subprocess.run([*wrap, os.path.join(BIN, program), *args], capture_output=True, text=True, timeout=WAIT_S,
                          check=False)


def loaded(node):
    with open("/proc/%d/maps" % node.process.pid, encoding="utf-8") as f:
        return set(re.findall(r"/lib(curl|nats|rdkafka)\.so", f.read()))


def test_only_what_a_rule_needs_is_loaded():
    """a node has none of the libraries until a rule needs one"""
    node = Node("lean")
    node.start()
    expect_equal(loaded(node), set(), "libraries at the start")
    with Webhook() as hook:
        put(node, "hook", "hook", {"webhook": hook.url})
        send(node, "hook", [1])
        reaches(node, "hook", delivered=1)
    expect_equal(loaded(node), {"curl"}, "libraries with a webhook")
    node.stop()


def test_a_rule_waits_for_its_library():
    """the rule names the package, uses up no attempt, and delivers all events once the library is there"""
    directory, wrap = hide("waits")
    node = Node("waiting", rules__files_dir=WORK)
    node.start(wrap)
    with Webhook() as hook, Smtp() as smtp, Nats() as nats, Kafka() as kafka:
        mail = {"mail": smtp.url, "tls": False, "from": "a@example.org", "to": "b@example.org", "wait": "0s"}
        rules = {"hook": ("libcurl.so.4", {"webhook": hook.url}, {}),
                 "mail": ("libcurl.so.4", mail, {}),
                 "nats": (NATS, {"nats": nats.url, "subject": "events.all"}, {}),
                 "kafka": ("librdkafka.so.1", {"kafka": kafka.address, "topic": "events"}, {}),
                 "second": (NATS, {"file": "first"}, {"on_success": {"nats": nats.url, "subject": "events.second"}})}
        for name, (library, target, more) in rules.items():
            done = put(node, name, "feed", target, retry={"attempts": 1, **QUICK}, **more)
            expect(PACKAGES[library].encode() in done.stdout + done.stderr, "setting", name, "says", done)
        put(node, "file", "feed", {"file": "other"})
        send(node, "feed", range(10))
        reaches(node, "file", delivered=10, state="ok")
        for name, (library, _, _) in rules.items():
            shown = reaches(node, name, state="failing", delivered=0, failed=0, failedAttempts=0)
            expect("install the package " + PACKAGES[library] in shown["error"], name, "says", shown["error"])
        node.stop()  # rules that wait do not hold it up
        node.start(wrap)
        reaches(node, "file", delivered=10)
        for library in PACKAGES:
            os.remove(os.path.join(directory, library))
            for name in (n for n in rules if rules[n][0] == library):
                reaches(node, name, state="ok", delivered=10, failed=0, failedAttempts=0)
        expect_equal(ids(hook.events()), list(range(10)), "events at the webhook")
        expect_equal(nats.count(), 20, "messages in the stream")
        node.stop()


def test_keys_and_traces_need_libcurl_at_the_start():
    """a configuration that needs libcurl is refused without it, and the doctor says what is missing"""
    _, wrap = hide("refused")
    with Webhook() as server:
        jwt = {"auth__jwt__issuer": "https://issuer.test", "auth__jwt__audiences": ["sluice"],
               "auth__jwt__keys": server.url.replace("http://", "https://")}
        for key, settings in (("trace.endpoint", {"trace__endpoint": server.url}), ("auth.jwt.keys", jwt), (None, {})):
            node = Node("refused-%s" % key, **settings)
            for more in ((), ("--check",)) if key else ():
                done = run(wrap, "sluiced", "--config", node.config, *more)
                expect(done.returncode == 2 and key in done.stderr and "package libcurl4" in done.stderr, done)
            report = json.loads(run(wrap, "sluice", "doctor", "--config", node.config, "--json").stdout)
            found = [f for f in report["findings"] if f["subject"] == "libraries"]
            expect_equal([(f["level"], f["remedy"].split()[2].rstrip(",")) for f in found],
                         [("danger", "libcurl4")] * bool(key) + [("note", p) for p in PACKAGES.values()], "findings")
    report = json.loads(run((), "sluice", "doctor", "--config", node.config, "--json").stdout)
    expect_equal([f["level"] for f in report["findings"] if f["subject"] == "libraries"], ["good"] * 3, "with them")
