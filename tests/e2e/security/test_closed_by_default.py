"""test_closed_by_default.py - who gets in without a token, what counts as a token, and where a token may travel."""
import json
import pathlib
import signal
import socket
import subprocess
import sys
import time
from typing import Any

import pytest
import requests
import yaml

from sluice_node import BIN, ROOT, WAIT_S, WORK, Node, client_frame, frames, free_port, trade, wait_until, wire
from token_issuer import AUDIENCE, ISSUER, Key, key_set

TOKEN, OLD = "the-token-of-the-test", "the-token-of-last-year"
IDENTITIES = f"desk: {{token: {TOKEN}, role: admin}}\n127.0.0.0/8: {{events_per_s: 1000}}\n"


def written(name: str, text: str) -> str:
    path = pathlib.Path(WORK, name)
    path.write_bytes(text.encode())
    path.chmod(0o600)
    return str(path)


def http_node(name: str, **keys: Any) -> Node:
    return Node(name, http__listen=f"127.0.0.1:{free_port()}", dedupe__memory_bytes_max="16MiB", **keys)


def get(node: Node, path: str, token: str = "") -> int:
    return requests.get(f"http://{node.keys['http.listen']}{path}", timeout=WAIT_S,
                        headers={"Authorization": "Bearer " + token} if token else {}).status_code


def post(node: Node, token: str = "", source: str = "web", **headers: str) -> int:
    event = {"type": "trade", "source": source, "symbol": "A", "price": 1, "size": 1, "timestamp": time.time_ns()}
    return requests.post(f"http://{node.keys['http.listen']}/ingest", json=event, timeout=WAIT_S,
                         headers=headers | ({"Authorization": "Bearer " + token} if token else {})).status_code


def is_welcome(node: Node, token: str = "", sender: str = "127.0.0.1") -> bool:
    with socket.create_connection(("127.0.0.1", node.port), WAIT_S, source_address=(sender, 0)) as s:
        s.sendall(client_frame(1, wire.Hello(protocol=1, token=token.encode()).SerializeToString()))
        return bool(wire.ServerFrame.FromString(next(frames(s))).HasField("welcome"))


def reload(node: Node, words: str) -> None:
    since = node.said()
    node.process.send_signal(signal.SIGHUP)
    node.heard(words, since)


def findings(node: Node) -> list[dict[str, str]]:
    found = json.loads(subprocess.run([BIN + "/sluice", "doctor", "--config", node.config, "--json"], check=False,
                                      stdout=subprocess.PIPE, timeout=WAIT_S).stdout)["findings"]
    return [f for f in found if f["subject"] == "access" and f["level"] != "good"]


def test_with_identities_only_health_checks_the_console_and_datagrams_need_no_token() -> None:
    with http_node("closed", auth__identities_file=written("closed.yaml", IDENTITIES)) as node:
        assert [post(node), get(node, "/events"), get(node, "/metrics"), is_welcome(node)] == [401, 401, 401, False]
        assert [post(node, TOKEN), get(node, "/metrics", TOKEN), is_welcome(node, TOKEN)] == [200, 200, True]
        assert [get(node, path) for path in ("/health/ready", "/", "/openapi.json")] == [200] * 3
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.sendto(trade("udp", b"1"), ("127.0.0.1", node.port))
        wait_until(lambda: node.status().events == 2, "the datagram is stored")
        [note] = findings(node)
        assert all(words in str(note) for words in ("Prometheus", "collector", "auth.anonymous_networks"))


@pytest.mark.parametrize("key, text", [("auth__identities_file", IDENTITIES), ("ingest__tcp__tokens_file", TOKEN)],
                         ids=["identities", "tokens"])
def test_only_a_listed_network_needs_no_token(key: str, text: str) -> None:
    with http_node("listed-" + key, auth__anonymous_networks="[127.0.0.1/32]", **{key: written(key, text)}) as node:
        assert [post(node), get(node, "/events"), get(node, "/metrics"), get(node, "/audit")] == [200, 200, 200, 403]
        assert [is_welcome(node), is_welcome(node, OLD), is_welcome(node, sender="127.0.0.2")] == [True, False, False]
        assert post(node, Via="1.1 proxy") == 401
        assert not any("anonymous_networks" in str(note) for note in findings(node))


def test_a_shared_token_only_sends_over_loopback_too() -> None:
    def error_of(**hello: bool) -> int:
        with socket.create_connection(("127.0.0.1", node.port), WAIT_S) as s:
            s.sendall(client_frame(1, wire.Hello(protocol=1, token=TOKEN.encode(), **hello).SerializeToString()))
            return int(wire.ServerFrame.FromString(next(frames(s))).error.code)

    with http_node("shared", ingest__tcp__tokens_file=written("shared.txt", TOKEN)) as node:
        assert post(node, TOKEN) == 200 and is_welcome(node, TOKEN)
        assert [get(node, path, TOKEN) for path in ("/events", "/subscribe?to=now", "/metrics")] == [403] * 3
        assert error_of(reads=True) and error_of(history=True)
        assert any("can only send" in note["what"] for note in findings(node))


def test_a_web_page_needs_a_token_or_a_listed_origin() -> None:
    with http_node("pages", auth__identities_file=written("pages.yaml", IDENTITIES),
                   auth__anonymous_networks="[127.0.0.0/8]", http__cors__origins='["https://app.test"]') as node:
        own = "http://" + node.keys["http.listen"]
        assert [post(node, Origin=origin) for origin in ("https://other.test", "null", own)] == [403] * 3
        assert [post(node), post(node, Origin="https://app.test"), post(node, TOKEN, Origin=own)] == [200] * 3
        assert node.status().events == 3


@pytest.mark.parametrize("path", ["deploy/container/config/one.yaml", "deploy/examples/aws/sluiced.yaml"])
def test_a_shipped_configuration_lets_programs_send_but_no_web_page(path: str) -> None:
    shipped = yaml.safe_load(pathlib.Path(ROOT, path).read_text())
    del shipped["http"]["listen"]
    keys = {f"{part}__{key}": json.dumps(value) for part in ("http", "auth")
            for key, value in shipped.get(part, {}).items()}
    if "auth__identities_file" in keys:
        keys["auth__identities_file"] = written("shipped.yaml", IDENTITIES)
    with http_node(path.split("/")[1], **keys) as node:
        assert post(node, Origin="http://page.test:7480", Host="page.test:7480") == 403
        assert post(node, Origin="https://page.test") == 403
        assert post(node) == 200


def test_comments_and_short_lines_of_a_tokens_file_are_no_tokens() -> None:
    good = [TOKEN, "a-token-with-a-#-in-it", "//a+token/in+base64==", "the-last-token-without-newline"]
    comments = ["# the tokens of the producers", "#" + OLD, "// the tokens of the desk", "-" * 20, "short",
                "Tokens for the trading floor", ";" + OLD]
    text = f"\ufeff{comments[0]}\r\n  {good[0]}\t# the desk\r\n\n" + "\n".join(comments[1:] + good[1:])
    with http_node("comments", ingest__tcp__tokens_file=written("comments.txt", text)) as node:
        assert all(is_welcome(node, token) for token in good)
        assert not any(is_welcome(node, token) for token in [*comments, OLD, "#", "\ufeff" + comments[0]])
        node.heard("tokens_ignored")
        reports = [*node.json("status")["notes"], findings(node)[0]["what"]]
        assert sum("3 tokens shorter than 16" in report and "line 7" in report for report in reports) == 2
        node.cli("send", "--generate", "1", "--address", f"127.0.0.1:{node.port}", "--token-file",
                 node.keys["ingest.tcp.tokens_file"])
        written("comments.txt", TOKEN)
        reload(node, "tokens_taken")
        assert not any("shorter" in note for note in node.json("status")["notes"])


@pytest.fixture(scope="module")
def issuer() -> Key:
    return Key("k")


def jwt_node(name: str, issuer: Key, identities: str) -> Node:
    return http_node(name, auth__jwt__issuer=f'"{ISSUER}"', auth__jwt__audiences=f"[{AUDIENCE}]",
                     auth__jwt__keys=written("keys.json", key_set(issuer)),
                     auth__identities_file=written(name + ".yaml", identities))


def test_a_short_token_of_an_identity_is_ignored_and_its_entry_gives_nothing_away(issuer: Key) -> None:
    with jwt_node("short", issuer, IDENTITIES + "ann: {token: short, role: admin, sources: [ann]}\n") as node:
        assert [post(node, "short"), post(node, issuer.token("ann", scope=""))] == [401, 401]
        assert [post(node, TOKEN), post(node, TOKEN, "ann")] == [200, 403]
        node.heard("line 3")


def test_an_emptied_identities_file_gives_nobody_more(issuer: Key) -> None:
    def rights() -> list[int]:
        ann, bob = issuer.token("ann", "admin"), issuer.token("bob", "producer")
        return [get(node, "/events", ann), get(node, "/audit", ann), post(node, ann), post(node, bob),
                post(node, bob, "owned"), get(node, "/events", issuer.token("ann", scope="")), post(node, TOKEN)]

    with jwt_node("emptied", issuer, IDENTITIES + "ann: {role: reader}\nfeed: {sources: [owned]}\n") as node:
        assert rights() == [200, 403, 403, 200, 403, 200, 200]
        for text in "", "# nobody\n":
            written("emptied.yaml", text)
            reload(node, "is empty")
            assert rights() == [200, 403, 403, 200, 403, 401, 401]
        written("emptied.yaml", "{}")
        reload(node, "identities_taken")
        assert rights() == [200, 200, 200, 200, 200, 401, 401]


# Runs its arguments against a listener whose address is not loopback, and prints the first bytes that arrive.
LISTENER = """
import socket, subprocess, sys
subprocess.run("ip link set lo up && ip address add 192.0.2.1/32 dev lo", shell=True, check=True)
with socket.create_server(("192.0.2.1", 7400)) as listener, subprocess.Popen(sys.argv[1:]) as sender:
    first = listener.accept()[0].recv(4096)
    print(first)
    if first:
        sender.kill()
sys.exit(0 if first else sender.returncode)
"""


@pytest.mark.parametrize("is_allowed", [False, True])
def test_a_token_leaves_the_machine_in_clear_text_only_if_allowed(is_allowed: bool) -> None:
    if subprocess.run(["unshare", "-rn", "true"], check=False).returncode != 0:
        pytest.skip("this user cannot make a network namespace")
    done = subprocess.run(["unshare", "-rn", sys.executable, "-c", LISTENER, BIN + "/sluice", "send", "--generate", "1",
                           "--address", "192.0.2.1:7400", "--token-file", written("own", TOKEN),
                           *["--insecure-token"] * is_allowed], capture_output=True, text=True, timeout=WAIT_S,
                          check=False)
    assert (TOKEN in done.stdout, done.returncode) == ((True, 0) if is_allowed else (False, 3)), done
    assert is_allowed or "--insecure-token" in done.stderr
