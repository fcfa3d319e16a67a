"""test_access.py - open connections lose what is taken from their client, and being local permits little."""
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import time

import pytest
import requests

from sluice_cluster import Pki
from sluice_node import (BIN, WAIT_S, WORK, Node, Stream, client_frame, expect, expect_equal, free_port, only_reason,
                         trade, wait_until, wire)
from token_issuer import AUDIENCE, ISSUER, Key, key_set
from wrong_clock import wrong_clock

SMALL = {"dedupe__memory_bytes_max": "16MiB", "log__segment_bytes": "2MiB"}
TOKEN, OTHER = "the-token-that-is-tested", "the-token-that-stays-good"
KEY, NEXT = Key("k"), Key("next")
FILES = {"auth__identities_file": "desk: {token: %s, role: admin}\n" % OTHER, "ingest__tcp__tokens_file": "# none\n",
         "auth__jwt__keys": key_set(NEXT)}


def written(name, text):
    path = pathlib.Path(WORK, name)
    path.write_text(text, encoding="utf-8")
    path.chmod(0o600)
    return str(path)


def reload(node, last_words):
    since = node.stderr(100000).count(last_words)
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: node.stderr(100000).count(last_words) > since, "the node has read its files")


def hello(node, token="", tls=None, **more):
    s = Stream(node.port, hello=False, tls=tls)
    s.send(client_frame(1, wire.Hello(protocol=1, token=token.encode(), **more).SerializeToString()))
    s.first = s.next()
    return s


def subscribed(node, token="", tls=None):
    s = hello(node, token, tls, reads=True)
    s.send(client_frame(4, wire.Subscribe(pattern='{"source": ["secret"]}').SerializeToString()))
    expect(not s.next().HasField("error"), "it has subscribed")
    return s


def expect_end(s, code=wire.ERROR_TOKEN_EXPIRED):
    while not (frame := s.next()).HasField("error"):
        expect(not frame.HasField("receipt") and b"secret" not in frame.SerializeToString(), "it still gets", frame)
    expect_equal(frame.error.code, code, "the error")
    s.close()


def ident():
    return b"%d" % time.time_ns()


def event(source="web"):
    return json.dumps({"type": "trade", "source": source, "symbol": "A", "price": 1, "size": 1,
                       "timestamp": time.time_ns()})


@pytest.fixture(scope="module")
def node():
    with Node(http__listen="127.0.0.1:%d" % free_port(), auth__jwt__issuer='"%s"' % ISSUER,
              auth__jwt__audiences="[%s]" % AUDIENCE, **{key: written(key, text) for key, text in FILES.items()},
              **SMALL) as started:
        yield started


def give(node, key, text):
    """All files are as at first, but this one has more."""
    for name, first in FILES.items():
        written(name, first if name != key else text if key == "auth__jwt__keys" else first + text)
    reload(node, "identities_taken")


def entry(role, name="ann", more=""):
    return "%s: {token: %s, role: %s%s}\n" % (name, TOKEN, role, more)


IDS = "auth__identities_file"
CHANGES = {  # the token, the file, and what that has before and afterwards; ROLE is the one that is needed
    "removed": (lambda _: TOKEN, IDS, entry("ROLE"), ""),
    "role": (lambda _: TOKEN, IDS, entry("ROLE"), entry("OPPOSITE")),
    "renamed": (lambda _: TOKEN, IDS, entry("ROLE"), entry("ROLE", "bob")),
    "tokens_file": (lambda _: TOKEN, "ingest__tcp__tokens_file", TOKEN + "\n", ""),
    "jwt_role": (lambda role: NEXT.token("ann", role), IDS, "", "ann: {role: OPPOSITE}\n"),
    "jwt_key": (lambda role: KEY.token("ann", role), "auth__jwt__keys", key_set(KEY, NEXT), key_set(NEXT)),
}


@pytest.mark.parametrize("role, change", [(role, change) for role in ("producer", "reader") for change in CHANGES
                                          if (role, change) != ("reader", "tokens_file")])  # such a token cannot read
def test_withdrawn(node, role, change):
    """a connection outlasts a change of the files that leaves it its right, and ends with one that does not"""
    token_of, key, *texts = CHANGES[change]
    before, after = (t.replace("ROLE", role).replace("OPPOSITE", "reader" if role == "producer" else "producer")
                     for t in texts)
    token, (host, port) = token_of(role), node.keys["http.listen"].split(":")
    give(node, key, before)
    if role == "producer":
        busy, idle, body = hello(node, token), hello(node, token), event().encode()
        with socket.create_connection((host, int(port)), WAIT_S) as post:
            post.sendall(b"POST /ingest HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nExpect: "
                         b"100-continue\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n"
                         % (token.encode(), len(body)))
            expect(b" 100 " in post.recv(4096), "the head is let in")
            give(node, key, before)
            expect_equal(busy.batch([trade("feed", ident())]).accepted, 1, "events, while it may send")
            give(node, key, after)
            busy.send_batch([trade("feed", ident())])
            post.sendall(body)
            expect(b" 401 " in post.recv(4096), "the body is refused")
        expect_end(busy)
        expect_end(idle)
        return
    reader = subscribed(node, token)
    with requests.get("http://%s:%s/subscribe" % (host, port), stream=True, timeout=WAIT_S, headers={
            "Authorization": "Bearer " + token, "Accept": "application/x-ndjson"}) as answer:
        desk = hello(node, OTHER)
        lines = answer.iter_lines(1)
        give(node, key, before)
        desk.batch([trade("open", ident())])
        expect(any(b'"open"' in line for line in lines), "an event, while it may read")
        give(node, key, after)
        desk.batch([trade("secret", ident())])
        last = next(line for line in lines if b"secret" in line or b"error" in line)
        expect(b"withdrawn" in last, last)
    expect_end(reader)


def test_less_than_before(node):
    """other sources apply to an open connection, and one that loads history ends with the role admin"""
    give(node, IDS, entry("admin", more=", sources: [a]"))
    with hello(node, TOKEN) as live:
        history = hello(node, TOKEN, history=True)
        expect_equal(live.batch([trade("a", ident())]).accepted, 1, "its own source")
        give(node, IDS, entry("producer", more=", sources: [b]"))
        expect_equal(list(only_reason(live.batch([trade("a", ident())]))), ["SOURCE_NOT_PERMITTED"], "the old")
        expect_equal(live.batch([trade("b", ident())]).accepted, 1, "the new one")
        history.send_batch([trade("b", ident())])
        expect_end(history)


# --- certificates ---


def context(files, ca):
    c = ssl.create_default_context(cafile=ca)
    c.load_cert_chain(files["cert"], files["key"])
    return c


@pytest.mark.parametrize("how", ("withdrawn", "expired"))
def test_certificate_ends(how):
    """producers, subscriptions over TCP, HTTP/1.1 and HTTP/2, and a remote tail end when their CA is taken out, and
    when their certificate expires"""
    own, other, admin = Pki("own-" + how), Pki("other-" + how), "127.0.0.1:%d" % free_port()
    other.cert("create-client", "--role", "admin", "--name", "ann", "--days", "1")
    files, theirs = own.node(1), other.files("admin-ann")
    later, later_s = pathlib.Path(WORK, "later-" + how), 2 * 86400 if how == "expired" else 0
    trusted = written("both.crt", "".join(pathlib.Path(f["ca"]).read_text("ascii") for f in (files, theirs)))
    node = Node(how, tls__ca=trusted, tls__cert=files["cert"], tls__key=files["key"], ingest__tcp__tls="true",
                http__listen="127.0.0.1:%d" % free_port(), http__tls="true", admin__listen=admin, **SMALL)
    node.wrap = wrong_clock(later_s, str(later))
    with node:
        tls, options = context(theirs, files["ca"]), ["--cert", theirs["cert"], "--key", theirs["key"]]
        desk = hello(node, tls=context(own.client("producer", "desk"), files["ca"]))
        producer, reader = hello(node, tls=tls), subscribed(node, tls=tls)
        desk.batch([trade("open", ident())])
        commands = [["curl", "-sN", version, "--cacert", files["ca"], *options, "-H", "Accept: application/x-ndjson",
                     "https://%s/subscribe?from=first" % node.keys["http.listen"]]
                    for version in ("--http1.1", "--http2")]
        commands.append([os.path.join(BIN, "sluice"), "tail", "--from", "first", "--address", admin, "--ca",
                         shutil.copy(trusted, trusted + ".hers"), *options])
        followers = [subprocess.Popen(command, stdout=subprocess.PIPE) for command in commands]
        try:
            for f in followers:
                expect(any(b"open" in line for line in f.stdout), "the first event", f.args)
            if how == "withdrawn":
                shutil.copy(files["ca"], trusted)
                reload(node, "tls_taken")
            later.touch()
            now = time.time_ns() + later_s * 10 ** 9
            producer.send_batch([trade("late", ident(), when=now)])
            expect_equal(desk.batch([trade("secret", ident(), when=now)]).accepted, 1, "events of a good client")
            for f in followers:
                expect(not any(b"secret" in line for line in f.stdout), "it still reads", f.args)
        finally:
            for f in followers:
                f.kill()
                f.communicate()
        for s in producer, reader:
            expect_end(s, wire.ERROR_NOT_PERMITTED if how == "expired" else wire.ERROR_TOKEN_EXPIRED)
        expect_equal(node.status().events, 2, "events")


# --- programs on the node's machine ---


def statuses(node, token=None):
    url, headers = "http://" + node.keys["http.listen"], {"Authorization": "Bearer " + token} if token else {}
    return [requests.get(url + path, headers=headers, timeout=WAIT_S).status_code
            for path in ("/health/live", "/events", "/audit", "/rules/none", "/trace/1-1-0")] + [
        requests.post(url + "/ingest", event(), headers={"Content-Type": "application/json", **headers},
                      timeout=WAIT_S).status_code]


def welcomes(node, token=""):
    answers = []
    for more in ({}, {"reads": True}, {"history": True}):
        with hello(node, token, **more) as s:
            answers.append(s.first.HasField("welcome"))
    return answers


@pytest.mark.parametrize("guard", ("identities", "tls"))
def test_local_is_no_admin(guard):
    """with TLS, or with identities and a listed network, a local program sends and reads, but is no admin"""
    settings = ({IDS: written("local", FILES[IDS]), "auth__anonymous_networks": "[127.0.0.0/8]"}
                if guard == "identities" else {"tls__" + k: v for k, v in Pki("local-pki").node(1).items()})
    with Node(guard, http__listen="127.0.0.1:%d" % free_port(), **settings, **SMALL) as node:
        expect_equal(statuses(node), [200, 200, 403, 403, 403, 200], "statuses")
        expect_equal(welcomes(node), [True] * 3, "welcomes")


@pytest.mark.parametrize("key, empty", ((IDS, ""), (IDS, "# nobody\n"), (IDS, "---\n# nobody\n"),
                                        ("ingest__tcp__tokens_file", "")))
def test_last_one_removed(key, empty):
    """the last token of a file ends like any other, and a client without a token gains nothing by that"""
    name, full = "last-%s" % ident().decode(), entry("admin") if key == IDS else TOKEN + "\n"
    news = "identities_" if key == IDS else "tokens_"
    with Node(name, http__listen="127.0.0.1:%d" % free_port(), **{key: written(name + ".txt", full)}, **SMALL) as node:
        producer, other = hello(node, TOKEN), (subscribed if key == IDS else hello)(node, TOKEN)
        expect_equal(producer.batch([trade("feed", ident())]).accepted, 1, "events, while it may send")
        written(name + ".txt", empty)
        reload(node, news)
        expect_equal(welcomes(node, TOKEN), [False] * 3, "welcomes")
        expect_equal(statuses(node, TOKEN)[1:], [401] * 5, "statuses")
        expect_end(producer)
        expect_end(other)
        expect_equal(statuses(node)[1:], [401] * 5, "without a token")
        written(name + ".txt", full)
        reload(node, news)
        expect_equal(welcomes(node, TOKEN), [True, key == IDS, key == IDS], "welcomes, when it is back")


def test_local_access_closed():
    """without auth.local_access, a local program needs a token for everything but health"""
    with Node("closed", http__listen="127.0.0.1:%d" % free_port(), auth__local_access="false",
              auth__anonymous_networks="[0.0.0.0/0]", auth__identities_file=written("closed-ids", FILES[IDS]),
              **SMALL) as node:
        expect_equal(statuses(node), [200] + [401] * 5, "statuses")
        expect_equal(welcomes(node), [False] * 3, "welcomes")
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.sendto(trade("udp", ident()), ("127.0.0.1", node.port))
        wait_until(lambda: b"source_denied" in node.cli("ledger", "--json").stdout, "the datagram is dropped")
        expect_equal(node.status().events, 0, "events")
        expect_equal(statuses(node, OTHER)[:3] + welcomes(node, OTHER), [200] * 3 + [True] * 3, "with a token")
