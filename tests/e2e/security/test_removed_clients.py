"""test_removed_clients.py - a client that is removed stays removed, and one that a date will lock out is announced."""
import hashlib
import pathlib
import signal
import socket
import ssl
import subprocess

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import requests

from job_rig import hold, holdable, release
from sluice_cluster import Cluster, Pki
from sluice_node import BIN, WAIT_S, WORK, Node, Stream, admin, frames, free_port, varint, wait_until, wire
from token_issuer import AUDIENCE, ISSUER, Key, key_set
from wrong_clock import wrong_clock

IDS, TOKENS = "auth.identities_file", "ingest.tcp.tokens_file"
KEY, SECRET = Key("k"), "the-secret-of-the-access-key"
CLOSED = '"*": {certificates: refused}\n'


def entry(name, role):
    return f"{name}: {{token: the-long-token-of-{name}, role: {role}}}\n"


def equip(node, **more):
    ports = ("http", "admin") if "tls.ca" in node.keys else ("http",)
    node.configure({**node.keys, IDS: node.home + "/ids", **more,
                    **{port + ".listen": "127.0.0.1:%d" % free_port() for port in ports}})
    return node


def give(node, identities):
    pathlib.Path(node.keys[IDS]).write_text(identities)
    if node.runs():
        since = node.said()
        node.process.send_signal(signal.SIGHUP)
        node.heard("identities_taken", since)


def get(node, name, path="/settings", token=None):
    return requests.get("http://" + node.keys["http.listen"] + path, timeout=WAIT_S,
                        headers={"Authorization": "Bearer " + (token or "the-long-token-of-" + name)}).status_code


def knows_key(node):
    request = botocore.awsrequest.AWSRequest("POST", "http://%s/" % node.keys["http.listen"], data=b"{}", headers={
        "X-Amz-Target": "AWSEvents.PutEvents", "Content-Type": "application/x-amz-json-1.1"})
    botocore.auth.SigV4Auth(botocore.credentials.Credentials("AKIA", SECRET), "events", "local").add_auth(request)
    answer = requests.post(request.url, b"{}", headers=dict(request.headers), timeout=WAIT_S)
    return answer.status_code != 503 and "UnrecognizedClient" not in answer.text


def asks(node, files):
    """May this certificate use the admin port?"""
    done = node.cli("config", "get", "retention.days", "--address", node.keys["admin.listen"],
                    *(f"--{name}={path}" for name, path in files.items()), code=None)
    assert done.returncode == 0 or b"do not give this certificate its role" in done.stderr, done
    return done.returncode == 0


def context(files):
    tls = ssl.create_default_context(cafile=files["ca"])
    tls.check_hostname = False
    tls.load_cert_chain(files["cert"], files["key"])
    return tls


def problems(node, code):
    return {p["subject"]: p["text"] for p in node.json("status")["problems"] if p["code"] == code}


def test_a_node_that_was_down_refuses_what_the_others_have_removed():
    keys = pathlib.Path(WORK, "keys.json")
    keys.write_text(key_set(KEY))
    cluster = Cluster("missed", auth__jwt__issuer=f'"{ISSUER}"', auth__jwt__audiences=f"[{AUDIENCE}]",
                      auth__jwt__keys=keys)
    one, two, late = cluster
    ann = cluster.pki.client("admin", "ann")
    after = entry("bob", "reader") + "eve: {role: producer}\n" + CLOSED
    before = (entry("ann", "admin") + entry("bob", "admin") + "eve: {role: reader}\n" + CLOSED
              + f"aws: {{access_key_id: AKIA, secret_access_key: {SECRET}}}\n")
    lines = [f"the-token-of-line-{n}" for n in range(300)]  # their removals need several answers

    def give_both(node, identities, tokens):
        pathlib.Path(node.keys[TOKENS]).write_text("\n".join(tokens))
        give(node, identities)

    def rights():
        assert get(late, "bob") == 200
        return {get(late, "ann") == 200, asks(late, ann), get(late, "bob", "/audit") != 403, knows_key(late),
                get(late, "", token=KEY.token("eve", "reader")) == 200,
                *(get(late, "", token=token) == 403 for token in lines[::30])}  # accepted, but only to send

    for node in cluster:
        give_both(equip(node, **{TOKENS: node.home + "/tokens"}), before, lines)
    holdable(late)
    cluster.start()
    cluster.init()
    cluster.together()
    wait_until(lambda: rights() == {True}, "all have their rights")
    late.stop()
    for node in (one, two):
        give_both(node, after, [])
    wait_until(lambda: not any(problems(node, "identities_differ") for node in (one, two)), "both voters agree")
    hold(late, "removals")
    since = late.said()
    late.start()
    if rights() != {False}:  # an overloaded member has answered too late for the start
        late.heard("removals_unheard", since)
    release(late, "removals")
    late.cli("wait", "--ready")  # only then does it look at access keys
    wait_until(lambda: rights() == {False}, "the node refuses them")
    for node in cluster:
        wait_until(lambda: [*problems(node, "identities_differ")] == ["3"], "each node names it")
    wait_until(lambda: next(j for j in late.json("status")["jobs"] if j["name"] == "removals")["steps"] > 1, "a save")
    cluster.stop()
    late.start()
    assert rights() == {False}

    one.start()
    give_both(one, before, lines)
    wait_until(lambda: rights() == {True}, "what is put back counts again")
    give(one, before + entry("new", "reader"))
    assert get(one, "new") == 200
    wait_until(lambda: "has other identities" in str(problems(one, "identities_differ")), "an addition is reported")
    give(late, "# in another order\n" + entry("new", "reader") + before)
    assert not problems(one, "identities_differ")

    give(one, before.replace(entry("ann", "admin"), ""))
    give_both(two, before, lines)  # it has been down since before the return
    two.start()
    wait_until(lambda: "another node has removed" in problems(two, "identities_differ").get("2", ""), "it learns")
    wait_until(lambda: get(two, "ann") == 401, "the second removal holds")
    cluster.stop()


def begin(cluster: Cluster, identities: str) -> None:
    for node in cluster:
        give(equip(node), identities)
    cluster.start()
    cluster.init()
    cluster.together()


def holds_back(asked: Node, node: Node) -> bool:
    return any(note.startswith(f"node {node.number}:") and "held back" in note
               for note in asked.cluster_status()["notes"])


def test_an_accidental_edit_is_held_back_and_named() -> None:
    cluster = Cluster("accident", 6, tls=False, second_region=4)
    both = entry("ann", "reader") + entry("bob", "reader")
    begin(cluster, both)
    leader, standby = cluster.leader(), cluster[4]
    second, third = (cluster[n] for n in (1, 2, 3) if n != leader.number)
    for node in (standby, leader):
        give(node, "")
        wait_until(lambda: holds_back(third, node), "the node is named")
    standby.stop()
    give(standby, entry("foreign", "reader"))
    standby.start()
    wait_until(lambda: holds_back(third, standby), "the edit is held after a restart")
    give(cluster[5], entry("ann", "reader"))
    wait_until(lambda: get(third, "bob") == 401, "an ordinary removal spreads")
    assert [get(node, "ann") for node in (leader, standby, second, third)] == [401, 401, 200, 200]
    wait_until(lambda: problems(third, "identities_differ").get("6", "").endswith("on node 5"), "its origin is named")
    give(second, "")
    wait_until(lambda: get(third, "ann") == 401, "the edit spreads with the second voter")
    cluster.stop()


def test_a_removed_node_accepts_no_token_but_a_member_without_a_leader_does() -> None:
    cluster = Cluster("left", 4)
    ann = cluster.pki.client("admin", "ann")
    begin(cluster, entry("bob", "reader"))
    removed = next(node for node in cluster if node is not cluster.leader())
    assert get(removed, "bob") == 200 and asks(removed, ann)
    cluster.leader().insist("cluster", "remove", str(removed.number), "--yes")
    wait_until(lambda: get(removed, "bob") == 503, "the removed node finds out")
    refusal = removed.cli("status", "--address", removed.keys["admin.listen"],
                          *(f"--{name}={path}" for name, path in ann.items()), code=None)
    assert b"removed from its cluster" in refusal.stderr
    removed.stop()
    removed.launch()
    wait_until(lambda: removed.stderr(1000).count("accepts no token") == 2, "it finds out after a restart")
    wait_until(removed.answers, "its admin socket answers")
    alone, *others = (node for node in cluster if node is not removed)
    for node in others:
        node.stop()
    alone.stop()
    alone.start()
    assert get(alone, "bob") == 200 and get(removed, "bob") == 503
    cluster.stop()


def key_mark(files):
    """The key's info ends with a point of P-256, which has 65 bytes."""
    info = subprocess.check_output(["openssl", "pkey", "-in", files["key"], "-pubout", "-outform", "DER"])
    return "%016x" % (int.from_bytes(hashlib.sha256(info[-65:]).digest()[:8], "little") | 1)


def test_a_node_with_old_files_refuses_removed_certificates():
    cluster = Cluster("stale")
    one, two, stale = cluster
    ann, bob, eve, unlisted = (cluster.pki.client("admin", name) for name in ("ann", "bob", "eve", "unlisted"))
    both = entry("ann", "admin") + entry("bob", "admin")

    def accepted():
        return [asks(stale, files) for files in (ann, bob, eve, unlisted)]

    for node in cluster:
        equip(node, **{TOKENS: node.home + "/tokens"})
        letters = {one: "ab", stale: "abc"}.get(node, "bab")
        pathlib.Path(node.keys[TOKENS]).write_text("\n".join(letter * 16 for letter in letters))
        give(node, both)
    cluster.start()
    cluster.init()
    cluster.together()
    wait_until(lambda: [*problems(one, "identities_differ")] == ["3"], "a token that only one node has is reported")
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(one.socket)
        request = admin.AdminRequest(cluster_status={"timeout_ms": 30000}).SerializeToString()
        s.sendall(varint(len(request)) + request)
        status = admin.AdminResponse.FromString(next(frames(s))).cluster_status
    for told in (status.self, *(m.status for m in status.members)):
        assert told.access.identities <= 4 and told.access.grants == 0  # no digests
    give(one, both + entry("eve", "admin"))
    give(one, both)
    give(one, entry("bob", "admin"))
    wait_until(lambda: get(stale, "ann") != 200, "the removal arrives")
    assert all(accepted())  # no member limits the certificates
    give(one, entry("bob", "admin") + CLOSED)
    wait_until(lambda: accepted() == [False, True, False, True], "removed names lose their certificates")
    stale.stop()
    wait_until(lambda: get(two, "ann") != 200, "the second voter has the removal")
    for node in (one, two):
        give(node, both + '"*": {certificates: refused, revoked: ["%s"]}\n' % key_mark(ann))
    stale.start()
    wait_until(lambda: get(stale, "ann") == 200, "the name is back")
    assert accepted() == [False, True, False, True]
    wait_until(lambda: "another node has removed" in problems(one, "identities_differ").get("3", ""), "it is named")
    give(stale, both + CLOSED)
    give(stale, "")
    wait_until(lambda: "3" in problems(stale, "cannot_start"), "it says that it would not start")
    wait_until(lambda: accepted() == [False] * 4, "the limits stay")
    for node in (stale, one, two):
        give(node, both)
    wait_until(lambda: all(accepted()), "both limits are lifted")
    cluster.stop()


def test_a_name_that_leaves_the_deployment_loses_its_certificate(tmp_path):
    out = tmp_path / "t"

    def deploy(clients):
        (tmp_path / "t.yaml").write_text("name: t\nregions:\n  one:\n" + "".join(
            f"    {n}: {{ host: 127.0.0.{n}, zone: z{n} }}\n" for n in (1, 2, 3)) + clients)
        subprocess.run([BIN + "/sluice", "deploy", tmp_path / "t.yaml"], check=True)
        return (out / "hosts/127.0.0.1/identities.yaml").read_text()

    def files(folder, base="client"):
        return {"ca": f"{folder}/ca.crt", "cert": f"{folder}/{base}.crt", "key": f"{folder}/{base}.key"}

    def https(path, shown=None, token_of=None):
        headers = token_of and {"Authorization": "Bearer " + (out / "clients" / token_of / "token").read_text().strip()}
        return requests.get("https://" + node.keys["http.listen"] + path, timeout=WAIT_S, headers=headers,
                            verify=own["ca"], cert=shown and (shown["cert"], shown["key"])).status_code

    own, kept = files(out / "hosts/127.0.0.1", "node"), files(tmp_path / "kept")
    node = equip(Node("deployed", http__tls="true", ingest__tcp__tls="true", **{"tls__" + k: own[k] for k in own}))
    give(node, deploy("admins: [ann]\n"))
    (out / "clients/ann").rename(tmp_path / "kept")
    with node, Stream(node.port, tls=context(kept)) as producer:
        assert asks(node, kept) and https("/events", kept) == 200
        for clients in ("", "admins: [ann]\n"):
            give(node, deploy(clients))
            assert not asks(node, kept) and https("/events", kept) == https("/events", kept, "operator") == 403
        assert producer.next().error.code == wire.ERROR_TOKEN_EXPIRED
        assert asks(node, files(out / "clients/ann")) and https("/events", own) == 403
        scraper = files(out / "clients/prometheus")
        for proof in ((scraper, None), (None, "prometheus")):
            assert [https(path, *proof) for path in ("/metrics", "/events", "/latest", "/refused")] == [200] + [403] * 3
        assert not asks(node, scraper)


def test_deploy_rotates_a_token_with_an_overlap(tmp_path: pathlib.Path) -> None:
    token, old = tmp_path / "t/clients/ann/token", tmp_path / "t/clients/ann/token.old"
    node = equip(Node("rotated"))

    def deploy(*options: str, readers: str = "ann") -> str:
        (tmp_path / "t.yaml").write_text(f"name: t\nreaders: [{readers}]\nregions:\n  one:\n" + "".join(
            f"    {n}: {{ host: 127.0.0.{n}, zone: z{n} }}\n" for n in (1, 2, 3)))
        said = subprocess.check_output([BIN + "/sluice", "deploy", str(tmp_path / "t.yaml"), *options], text=True,
                                       stderr=subprocess.STDOUT)
        give(node, (tmp_path / "t/hosts/127.0.0.1/identities.yaml").read_text())
        return said

    def first_and_current() -> list[int]:
        return [get(node, "", token=shown) for shown in (first, token.read_text().strip())]

    deploy()
    first = token.read_text().strip()
    with node:
        token.rename(old)
        assert first not in deploy("--dry-run")
        for _ in range(2):
            assert "previous token of ann stays valid" in deploy()
            assert first not in token.read_text() and first_and_current() == [200, 200]
        old.unlink()
        deploy()
        assert first_and_current() == [401, 200]
        for forgotten in (first + "\n", ""):
            old.write_text(forgotten)
            assert "is ignored" in deploy() and first_and_current() == [401, 200]
        old.write_text(token.read_text())
        assert "has the current token" in deploy()
        deploy(readers="")
        assert not old.exists()


def test_the_end_of_a_clients_certificate_is_announced():
    pki, jump = Pki("ending-pki"), pathlib.Path(WORK, "jump")
    node = equip(Node("ending", ingest__tcp__tls="true", **{"tls__" + k: v for k, v in pki.node(1).items()}))
    give(node, "{}")
    pki.cert("create-client", "--role", "reader", "--name", "ann", "--days", "20")
    pki.cert("create-client", "--role", "reader", "--name", "once", "--days", "1")
    node.wrap = wrong_clock(16 * 86400, str(jump))
    with node:
        assert asks(node, pki.files("reader-ann"))
        assert "its client ann ends in" in problems(node, "certificate_due")["1"]
        assert not problems(node, "client_certificate")
        assert asks(node, pki.files("reader-once"))
        assert "client once" in str(node.json("status")["problems"])
        jump.touch()
        wait_until(lambda: "client once" not in str(node.json("status")["problems"]), "an expired one is left out")
        assert asks(node, pki.files("reader-ann"))
        assert "its client ann ends in" in problems(node, "client_certificate")["1"]
        assert not problems(node, "certificate_ending")
        pathlib.Path(pki.files("reader-ann")["cert"]).unlink()
        assert asks(node, pki.client("reader", "ann"))
        wait_until(lambda: "its client" not in str(node.json("status")["problems"]), "the renewed one counts")
        pki.cert("create-client", "--role", "admin", "--name", "twice", "--days", "20")
        with Stream(node.port, tls=context(pki.files("admin-twice"))):
            pathlib.Path(pki.files("admin-twice")["cert"]).unlink()
            assert asks(node, pki.client("admin", "twice"))
            assert "its client twice ends in" in problems(node, "client_certificate")["1"]
        wait_until(lambda: not problems(node, "client_certificate"), "the old instance has left")
