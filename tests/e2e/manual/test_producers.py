"""test_producers.py - docs/reference/wire-protocol.md: its commands make code for each language from what is
installed, and its program over TCP sends an event as it stands there; only port 7400 is replaced by the test's node's.
Those over UDP are run by test_readme.py.

Of each language a small program reads an event that another one has written. A language whose compiler or library is
not here is skipped; `deploy/deps.sh producers` installs them. Node needs npm, so its cases are in
tests/ecosystem/test_node_producer.py.
"""
import os
import re
import shutil
import subprocess

import pytest

from sluice_cluster import Pki
from sluice_node import BIN, ROOT, WAIT_S, WORK, Node, expect, expect_equal, trade

TREE = os.path.join(WORK, "tree")
PROTO = os.path.join(TREE, "usr/share/sluice/proto")
PROTOBUF_JAR = "/usr/share/java/protobuf.jar"
GOPATH = "/usr/share/gocode"

with open(os.path.join(ROOT, "docs/reference/wire-protocol.md"), encoding="utf-8") as page:
    PAGE = page.read()


def run(args, where, **env):
    done = subprocess.run(args, cwd=where, capture_output=True, text=True, timeout=3 * WAIT_S, check=False,
                          shell=isinstance(args, str), env=dict(os.environ, PROTO=PROTO, **env))
    expect_equal(done.returncode, 0, "exit code of %s\n%s%s" % (args, done.stdout, done.stderr))
    return done.stdout


def generate(language):
    """A directory with what the page's command makes."""
    commands = re.findall(r"^\| %s \| `([^`]*)` \|" % language, PAGE, re.MULTILINE)
    expect_equal(len(commands), 1, "commands for " + language)
    where = os.path.join(WORK, language)
    os.mkdir(where)
    run(commands[0], where)
    with open(os.path.join(where, "event"), "wb") as f:
        f.write(trade("here", b"id", n=7))
    return where


def write(where, name, text):
    os.makedirs(os.path.dirname(os.path.join(where, name)), exist_ok=True)
    with open(os.path.join(where, name), "w", encoding="utf-8") as f:
        f.write(text)


@pytest.mark.prepares
def test_install():
    """make install brings all definitions, in both layouts"""
    run(["make", "-s", "-C", ROOT, "BUILD=" + os.path.basename(BIN), "DESTDIR=" + TREE, "PREFIX=/usr", "install"], ROOT)
    names = sorted(os.listdir(os.path.join(ROOT, "proto/sluice/v1")))
    expect(len(names) >= 5, names)
    for layout in ("proto", "sluice/v1"):
        expect_equal(sorted(os.listdir(os.path.join(PROTO, layout))), names, layout)
        out = os.path.join(WORK, "all-" + layout.replace("/", "-"))
        os.mkdir(out)
        run(["protoc", "-I", PROTO, "--python_out", out] + [layout + "/" + n for n in names], WORK)


def test_short_path():
    """the source tree has event.proto directly in proto/, too"""
    run(["protoc", "-Iproto", "--python_out", WORK, "event.proto"], ROOT)
    expect(os.path.exists(os.path.join(WORK, "event_pb2.py")), "no module is generated")


def program(where, port):
    """The page's program, sending to this port."""
    over_tcp = PAGE[PAGE.index("\n## Python over TCP\n"):]
    programs = re.findall(r"^```python\n(.*?)^```$", over_tcp, re.MULTILINE | re.DOTALL)
    expect_equal(len(programs), 2, "blocks of Python")
    text, n = re.subn(r"\b7400\b", str(port), programs[0])
    expect_equal(n, 1, "places of the port")
    write(where, "producer.py", text)
    return text, programs[1]


def test_python():
    """Python: the page's program sends an event and has its receipt, beside a module named proto"""
    where = generate("Python")
    # As nanopb and proto-plus bring it.
    write(where, "proto/__init__.py", "")
    node = Node("python")
    node.start()
    program(where, node.port)
    out = run(["/usr/bin/python3", "producer.py"], where)
    expect_equal(out, "connected to node 1\naccepted 1 duplicates 0 refused 0\n", "what it prints")
    e = node.json("get", "44", "--source", "my-feed")
    expect_equal((e["type"], e["symbol"], e["trade"]),
                 ("TRADE", "AAPL", {"price": "18750", "priceScale": 2, "size": "100", "venue": "XNAS"}), "the event")
    node.stop()


@pytest.mark.needs("test_python")
def test_python_tls():
    """Python: the same over TLS, by the page's other lines"""
    where = os.path.join(WORK, "Python")
    pki = Pki("producers")
    node = Node("tls", ingest__tcp__tls="true", **{"tls." + k: v for k, v in pki.node(1).items()})
    files = pki.client("producer", "feed-a")
    for path in files.values():
        shutil.copy(path, where)
    node.start()
    text, tls = program(where, node.port)
    connect = 'server = socket.create_connection(("127.0.0.1", %d))\n' % node.port
    expect_equal(text.count(connect), 1, "places where it connects")
    write(where, "producer.py", text.replace(connect, connect + tls))
    expect("accepted 1 " in run(["/usr/bin/python3", "producer.py"], where), "not accepted over TLS")
    node.stop()


def test_go():
    """Go: what is made compiles, and reads an event"""
    for missing in [p for p in ("go", "protoc-gen-go") if not shutil.which(p)]:
        pytest.skip("there is no " + missing)
    if not os.path.isdir(os.path.join(GOPATH, "src/google.golang.org/protobuf")):
        pytest.skip("there is no golang-google-protobuf-dev")
    where = os.path.join(generate("Go"), "")
    module = os.path.join(where, "path/src/feed")
    os.makedirs(module)
    shutil.move(os.path.join(where, "sluice"), module)
    write(module, "main.go", """package main

import (
	"fmt"
	sluicev1 "feed/sluice/v1"
	"google.golang.org/protobuf/proto"
	"os"
)

func main() {
	data, _ := os.ReadFile(os.Args[1])
	event := &sluicev1.Event{}
	if err := proto.Unmarshal(data, event); err != nil {
		panic(err)
	}
	frame := &sluicev1.ClientFrame{Body: &sluicev1.ClientFrame_Hello{Hello: &sluicev1.Hello{Protocol: 1}}}
	fmt.Println(event.Symbol, event.GetTrade().Price, proto.Size(frame))
}
""")
    out = run(["go", "run", "feed", os.path.join(where, "event")], module, GO111MODULE="off",
              GOPATH=os.path.join(where, "path") + ":" + GOPATH, GOCACHE=os.path.join(where, "cache"), GOFLAGS="-p=1")
    expect_equal(out, "SYM7 1875007 4\n", "what it reads")


def test_java():
    """Java: what is made compiles, and reads an event"""
    if not shutil.which("javac"):
        pytest.skip("there is no javac")
    if not os.path.exists(PROTOBUF_JAR):
        pytest.skip("there is no libprotobuf-java")
    where = generate("Java")
    write(where, "Feed.java", """
import java.nio.file.*;
import sluice.v1.ClientFrame;
import sluice.v1.Event;
import sluice.v1.Hello;

class Feed {
    public static void main(String[] args) throws Exception {
        Event e = Event.parseFrom(Files.readAllBytes(Path.of(args[0])));
        ClientFrame f = ClientFrame.newBuilder().setHello(Hello.newBuilder().setProtocol(1)).build();
        System.out.println(e.getSymbol() + " " + e.getTrade().getPrice() + " " + f.getSerializedSize());
    }
}
""")
    run(["javac", "-cp", PROTOBUF_JAR + ":.", "Feed.java"], where)
    expect_equal(run(["java", "-cp", PROTOBUF_JAR + ":.", "Feed", "event"], where), "SYM7 1875007 4\n",
                 "what it reads")
