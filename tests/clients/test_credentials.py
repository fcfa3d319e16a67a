"""test_credentials.py - wrong and replaced tokens, certificates and addresses."""
import contextlib
import re
import secrets
import shutil
import socketserver
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from adapters import Json
from programs_rig import Program, Programs, addresses, fails, single_node
from sluice_cluster import Pki
from sluice_node import Node, wait_until
from tcp_relay import Relay


class Credentials:
    """A new CA and a new token. The node's certificate names another host, which must not matter."""

    def __init__(self) -> None:
        pki = Pki("pki-" + secrets.token_hex(4))
        token = Path(pki.directory, "token")
        token.write_text(secrets.token_hex(16) + "\n")
        self.client: Json = {**pki.client("admin", "ann"), "token_file": token}
        of_node = {**pki.node(1, "node1.example.org"), "token_file": token}
        self.node: Json = {key: shutil.copy(path, f"{path}.node") for key, path in of_node.items()}


@pytest.fixture
def valid() -> Credentials:
    return Credentials()


@pytest.fixture
def node(valid: Credentials) -> Iterator[Node]:
    tls = {"tls__" + key: valid.node[key] for key in ("ca", "cert", "key")}
    with single_node(ingest__tcp__tls="true", ingest__tcp__tokens_file=valid.node["token_file"], **tls) as started:
        yield started


def expect_one_error(p: Program, options: Json, kind: str, *causes: str) -> None:
    """The default deadline is longer than the wait for a response, so a client that keeps retrying fails the case."""
    with fails(kind) as of_producer:
        p.open_producer(**options)
        p.send(p.trades(1))
    p.close(p.producer, has_failed_events=True)
    with fails(kind) as of_consumer:
        p.open_consumer(**options).call("read")
    p.close(p.consumer)
    for error in of_producer, of_consumer:
        message = error.value.response["message"]
        assert all(re.search(cause, message, re.I) for cause in causes), message
        assert options["token_file"].read_text().strip() not in message


@pytest.mark.parametrize("keys, cause", [("token_file", "token"), ("ca", r"certificate|\bCA\b"),
                                         ("cert,key", r"certificate|\bCA\b")], ids=["token", "ca", "certificate"])
def test_a_wrong_credential_is_named(programs: Programs, node: Node, valid: Credentials, keys: str, cause: str) -> None:
    """A client may notice by itself that its certificate is not from its CA."""
    other = Credentials()
    options = {"addresses": addresses(node), **valid.client, **{key: other.client[key] for key in keys.split(",")}}
    programs.run(lambda p: expect_one_error(p, options, "Auth" if keys == "token_file" else "(Auth|Config)", cause))
    assert not list(node.tail())


def test_a_token_file_may_have_comments(programs: Programs, node: Node, valid: Credentials) -> None:
    token, saved = valid.client["token_file"].read_text().strip(), valid.client["token_file"].with_name("saved")
    saved.write_bytes(f"\ufeff# the desk's token\r\n// since May\r\n\r\n  {token}\t# keep it secret\r\n".encode())

    def scenario(p: Program) -> None:
        for open_client in p.open_producer, p.open_consumer:
            open_client(addresses=addresses(node), **{**valid.client, "token_file": saved})
        p.round_trip()
    programs.run(scenario)


def test_a_missing_certificate_is_named(programs: Programs, node: Node, valid: Credentials) -> None:
    options = {"addresses": addresses(node), "ca": valid.client["ca"], "token_file": valid.client["token_file"]}
    programs.run(lambda p: expect_one_error(p, options, "Auth", "(needs a client|wants a) certificate"), without=("c",))


def test_a_jvm_repeats_its_first_handshake(programs: Programs, node: Node, valid: Credentials) -> None:
    """A node closes the connection if a cold JVM on a busy machine is too slow."""
    def scenario(p: Program) -> None:
        for open_client in p.open_producer, p.open_consumer:
            relay = Relay(node).open()
            relay.cuts_next = True
            open_client(addresses=addresses(relay), **valid.client)
        p.round_trip()
    programs.run(scenario, without=("c", "python", "typescript"))


def test_a_node_of_another_ca_is_not_trusted(programs: Programs, node: Node, valid: Credentials) -> None:
    options = {"addresses": addresses(node), **Credentials().client, "token_file": valid.client["token_file"]}
    programs.run(lambda p: expect_one_error(p, options, "Auth", r"certificate|\bCA\b"))


def test_a_server_without_the_role_node_gets_no_token(programs: Programs, valid: Credentials) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(valid.client["cert"], valid.client["key"])
    received = bytearray()

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), context.wrap_socket(self.request, server_side=True) as connection:
                received.extend(connection.recv(4096))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        options = {"addresses": ["127.0.0.1:%d" % server.server_address[1]], **valid.client}
        try:
            programs.run(lambda p: expect_one_error(p, options, "Auth", "certificate|role"))
        finally:
            server.shutdown()
    assert not received


def test_each_wrong_address_is_named(programs: Programs, node: Node, valid: Credentials) -> None:
    closed = addresses(Relay(node), Relay(node))
    options = {"addresses": closed, **valid.client}
    programs.run(lambda p: expect_one_error(p, options, "Unavailable", "refused", *closed), without=("c",))


@pytest.mark.parametrize("keys", ["token_file", "ca,cert,key"], ids=["token", "certificate"])
def test_a_client_retries_until_its_credential_is_replaced(programs: Programs, node: Node, valid: Credentials,
                                                           keys: str) -> None:
    new = Credentials()

    def replace(files: Json, by: Json) -> None:
        for key in keys.split(","):
            Path(shutil.copy(by[key], f"{files[key]}.new")).replace(files[key])

    def replace_at_node() -> None:
        node.stop()
        replace(valid.node, new.node)
        node.start()

    def scenario(p: Program) -> None:
        relays = Relay(node).open(), Relay(node).open()
        p.open_producer(addresses=addresses(relays[0]), **valid.client)
        p.open_consumer(addresses=addresses(relays[1]), **valid.client)
        p.round_trip()
        p.together(replace_at_node)
        before = {relay: relay.connections for relay in relays}
        events = p.trades(20)
        p.producer.request("send", events=events)
        p.consumer.request("read")
        wait_until(lambda: all(r.connections >= before[r] + 2 for r in relays), "both clients retry after a refusal")
        p.together(lambda: replace(valid.client, new.client))
        p.expect_receipts(events)
        p.received += p.consumer.response()["events"]
        p.check_log(node)
    programs.run(scenario)
