"""test_auth.py - JSON Web Tokens and identities: keys from a file and over https, their rotation, an issuer that is
away, and producers that may write only what is theirs.
"""
import http.client
import json
import os
import re
import signal
import subprocess
import time

from sluice_node import BIN, ROOT, WAIT_S, WORK, Node, expect, expect_equal, free_port, wait_until
from token_issuer import AUDIENCE, ISSUER, Key, Server, key_set

RULES = {"auth__jwt__issuer": '"%s"' % ISSUER, "auth__jwt__audiences": "[%s]" % AUDIENCE}


def write(name, text):
    path = os.path.join(WORK, name)
    with open(path + ".new", "w", encoding="utf-8") as f:
        f.write(text)
    os.rename(path + ".new", path)
    return path


def send(node, token, code=0, *more, events=1):
    """`sluice send` with this token; returns what it says."""
    path = write("token", token + "\n")
    done = node.cli("send", "--generate", str(events), "--address", "127.0.0.1:%d" % node.port, "--token-file", path,
                    *more, code=code)
    return (done.stdout + done.stderr).decode()


def says(node, text):
    wait_until(lambda: text in node.stderr(1000), "the log says %r" % text)


def test_file():
    """tokens that Python has signed, by the keys in a file"""
    keys = [Key(alg.lower(), alg) for alg in ("RS256", "PS256", "ES256", "EdDSA")]
    path = write("keys.json", key_set(*keys))
    node = Node("file", auth__jwt__keys=path, **RULES)
    node.start()
    for key in keys:
        send(node, key.token())
    expect("token" in send(node, Key("es256").token(), 3), "no word of the token")
    says(node, "the token's signature is wrong")
    send(node, keys[2].token(seconds=-61), 3)
    send(node, keys[2].token(aud="other.test"), 3)
    send(node, keys[2].token(role="reader"), 3)
    streams = node.ledger()["streams"]
    expect_equal(streams["connections_unauthenticated"], 3, "refused tokens")
    expect_equal({k: v for k, v in streams.items() if k.startswith("token_")},
                 {"token_bad_signature": 1, "token_expired": 1, "token_other_audience": 1}, "reasons")
    expect("eyJ" not in node.stderr(1000), "a token is in the log")
    # The issuer has another key now.
    new = Key("new")
    write("keys.json", key_set(new))
    node.process.send_signal(signal.SIGHUP)
    says(node, "keys_taken")
    send(node, new.token())
    send(node, keys[0].token(), 3)
    write("keys.json", "{")
    node.process.send_signal(signal.SIGHUP)
    says(node, "keys_refused")
    expect(any("NOT IN USE" in n for n in node.json("status")["notes"]), node.json("status")["notes"])
    send(node, new.token())
    node.stop()


def renew(node, key, seconds):
    """Replaces the token of a producer before it ends in so many seconds. Returns False if that came too late."""
    before, end = node.ledger(), time.time() + seconds - 1
    path = write("renewed", key.token(seconds=seconds - 60) + "\n")  # and 60 s of leeway
    events = 60 * (seconds + 1)
    with subprocess.Popen([os.path.join(BIN, "sluice"), "send", "--generate", str(events), "--rate", "60", "--batch",
                           "10", "--address", "127.0.0.1:%d" % node.port, "--token-file", path, "--json-summary"],
                          stdout=subprocess.PIPE) as producer:
        had = node.status().events
        wait_until(lambda: node.status().events > had or time.time() > end, "the first events")
        write("renewed", key.token() + "\n")
        if time.time() > end:
            producer.kill()
            return False
        out = json.loads(producer.communicate(timeout=WAIT_S + seconds)[0])
    expect_equal((producer.returncode, out["accepted"] + out["duplicates"]), (0, events), "exit code, and events")
    # A node that was held up may have answered the last events before it saw the token's end.
    return node.ledger()["streams"]["connections_accepted"] - before["streams"]["connections_accepted"] == 2


def test_renewal():
    """a producer whose token expires goes on with the next one in its file, and loses nothing"""
    key = Key("k")
    node = Node("renewal", auth__jwt__keys=write("keys4.json", key_set(key)), **RULES)
    node.start()
    expect(any(renew(node, key, seconds) for seconds in (3, 6, 12, 24)), "no producer had exactly two connections")
    node.stop()


def test_revoked_sender():
    """`sluice send` reports a refused token, continues with a new one, and exits with 3 if none comes in time"""
    def give(producer, ident):
        print(json.dumps({"type": "trade", "source": "s", "id": ident, "timestamp": time.time_ns() // 10 ** 6,
                          "symbol": "A", "price": 1, "size": 1}), file=producer.stdin, flush=True)

    def revoked(retry_s, new_token):
        had = node.status().events
        producer = subprocess.Popen([BIN + "/sluice", "send", "--address", "127.0.0.1:%d" % node.port, "--token-file",
                                     path, "--retry", str(retry_s), "--quiet", "-"], stdin=subprocess.PIPE,
                                    stderr=subprocess.PIPE, text=True)
        give(producer, "before-" + new_token)
        wait_until(lambda: node.status().events > had, "the first event")
        node.stop()
        write("rotated", new_token)
        node.start()
        wait_until(lambda: node.ledger()["streams"].get("connections_unauthenticated"), "a refusal")
        give(producer, "after-" + new_token)
        producer.stdin.close()
        return producer

    first, second, third = (word * 4 for word in ("first", "second", "third"))
    path = write("own", first)
    with Node("revoked", ingest__tcp__tokens_file=write("rotated", first)) as node:
        with revoked(WAIT_S, second) as producer:
            assert "no longer accepts the token" in producer.stderr.readline()
            write("own", second)
            assert producer.wait(WAIT_S) == 0
        with revoked(1, third) as producer:
            assert producer.wait(WAIT_S) == 3 and "(error 5)" in producer.stderr.read()


def test_address():
    """keys over https: rotation, an outage, and a start during it"""
    old, new = Key("old"), Key("new", "EdDSA")
    issuer = Server(WORK, key_set(old))
    node = Node("address", auth__jwt__keys='"%s"' % issuer.address(), auth__jwt__keys_ca=issuer.ca, **RULES)
    node.start()
    says(node, "keys_taken")
    expect_equal(issuer.agent, "sluice", "the User-Agent")
    send(node, old.token())
    # An unknown key makes the node ask, but not at once if it has just done so.
    issuer.answer = (200, key_set(old, new))
    wait_until(lambda: "accepted    1" in send(node, new.token(), None), "the new key is known")
    # Nor with every token that has a made-up key.
    begun, requests = time.monotonic(), issuer.requests
    for _ in range(20):
        expect("not accepted" in send(node, Key("made-up").token(), 3), "the answer to a made-up key")
    expect(issuer.requests <= requests + 1 + (time.monotonic() - begun) / 5, issuer.requests, "requests for keys")
    issuer.stop()
    send(node, new.token())
    node.stop()
    node.start()
    send(node, old.token())
    says(node, "stay in use")
    issuer.start()
    node.stop()


def test_bad_addresses():
    """answers that are no keys, redirects, and a server that nobody vouches for"""
    key = Key("k")
    issuer = Server(WORK, key_set(key))
    cases = [
        ((200, "<html>"), {}, "is not a JSON object"),
        ((200, " " * 300000), {}, "longer than 256 KiB"),
        ((302, key_set(key)), {}, "redirects are not followed"),
        ((500, key_set(key)), {}, "HTTP status 500"),
        ((200, key_set(key)), {"auth__jwt__keys_ca": '""'}, "certificate"),
    ]
    for n, (answer, more, sentence) in enumerate(cases):
        issuer.answer = answer
        settings = dict(RULES, auth__jwt__keys='"%s"' % issuer.address(), auth__jwt__keys_ca=issuer.ca)
        settings.update(more)
        node = Node("bad%d" % n, **settings)
        node.start()
        says(node, "keys_refused")
        says(node, sentence)
        node.stop()
    issuer.stop()


def test_identities():
    """a producer writes its own sources, and nobody else does"""
    key = Key("k")
    path = write("ids.yaml", "feed-a: {sources: [a]}\nfloor: {token: 0123456789abcdef, sources: [floor]}\n"
                 "slow: {token: fedcba9876543210, events_per_s: 100}\n")
    node = Node("identities", auth__jwt__keys=write("keys2.json", key_set(key)), auth__identities_file=path, **RULES)
    node.start()
    send(node, key.token("feed-a"), 0, "--source", "a")
    expect("SOURCE_NOT_PERMITTED" in send(node, key.token("feed-b"), 1, "--source", "a"), "feed-b writes for feed-a")
    expect("SOURCE_NOT_PERMITTED" in send(node, "0123456789abcdef", 1, "--source", "a"), "floor writes for feed-a")
    send(node, "0123456789abcdef", 0, "--source", "floor")
    send(node, key.token("feed-b"), 0, "--source", "free")
    # Whoever is too fast is slowed down, and loses nothing.

    def slowed_down():
        out = send(node, "fedcba9876543210", 0, "--source", "free", events=250)
        expect("accepted    250" in out, out)
        return node.ledger()["events"]["reasons"].get("sender_rate_limited")
    wait_until(slowed_down, "a batch comes too early")
    # The example of docs/operate/auth.md is a good file.
    with open(os.path.join(ROOT, "docs/operate/auth.md"), encoding="utf-8") as f:
        example = next(block for block in re.findall(r"```yaml\n(.*?)```", f.read(), re.DOTALL) if "feed-a" in block)
    write("ids.yaml", example)
    node.process.send_signal(signal.SIGHUP)
    says(node, "identities_taken")
    send(node, re.search(r"token: (\w+)", example).group(1), 0, "--source", "floor")
    reasons = node.ledger()["events"]["reasons"]
    expect_equal(reasons["source_not_permitted"], 2, "events of others' sources")
    node.stop()


def test_waiting():
    """a node that is of no cluster yet knows its issuer's keys, too"""
    key, port = Key("k"), free_port()
    issuer = Server(WORK, key_set(key))
    node = Node("waiting", auth__jwt__keys='"%s"' % issuer.address(), auth__jwt__keys_ca=issuer.ca,
                http__listen='"127.0.0.1:%d"' % port, peer__listen='"127.0.0.1:%d"' % free_port(), **RULES)
    node.launch()

    def metrics(token):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        try:
            connection.request("GET", "/metrics", headers={"Authorization": "Bearer " + token})
            return connection.getresponse().status
        except ConnectionError:
            return None  # it has not begun to listen
        finally:
            connection.close()
    wait_until(lambda: metrics(key.token(role="reader")) == 200, "a reader has the figures")
    expect_equal(metrics(key.token(role="producer")), 403, "a producer's status")
    node.stop()
    issuer.stop()


def test_http():
    """requests show tokens, too; a web page may ask if its origin is allowed"""
    key, port = Key("k"), free_port()
    path = write("http-ids.yaml", "slow: {token: fedcba9876543210, events_per_s: 1}\nfeed-a: {sources: [a]}\n")
    node = Node("http", auth__jwt__keys=write("keys3.json", key_set(key)), auth__identities_file=path,
                http__listen='"127.0.0.1:%d"' % port, http__cors__origins='["https://charts.test"]', **RULES)
    node.start()

    def ask(method, where, status, token=None, source="web", events=1, fields=(), **headers):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        if token:
            headers["Authorization"] = "Bearer " + token
        event = {"type": "trade", "source": source, "timestamp": time.time_ns(), "symbol": source, "price": 1,
                 "size": 1}
        body = json.dumps([{**event, **dict(fields)}] * events) if method == "POST" else None
        connection.request(method, where, body, {"Content-Type": "application/json",
                                                 **{k.replace("_", "-"): v for k, v in headers.items()}})
        answer = connection.getresponse()
        text = answer.read().decode()
        connection.close()
        expect_equal(answer.status, status, "%s %s: %s" % (method, where, text))
        return answer, text

    ask("POST", "/ingest", 200, key.token("feed-b"))
    ask("POST", "/ingest", 200, key.token("feed-a"), "a")
    token, fields = key.token("feed-b"), {"id": "replayed", "timestamp": time.time_ns()}
    for accepted in (1, 0):  # a token is good more than once, but a replayed request stores nothing
        answer = json.loads(ask("POST", "/ingest", 200, token, fields=fields)[1])
        expect_equal((answer["accepted"], answer["duplicates"]), (accepted, 1 - accepted), "a replayed request")
    for near in ("fedcba987654321", "fedcba9876543211", "0edcba9876543210"):  # compared as digests, all alike
        expect_equal(ask("POST", "/ingest", 401, near)[1], ask("POST", "/ingest", 401, "x" * 16)[1], "a near miss")
    expect("source_not_permitted" in ask("POST", "/ingest", 403, key.token("feed-b"), "a")[1], "the reason")
    ask("POST", "/ingest", 403, key.token(role="reader"))
    expect("expired" in ask("POST", "/ingest", 401, key.token(seconds=-100))[1], "the reason")
    expect_equal(ask("POST", "/ingest", 401)[0].getheader("WWW-Authenticate"), "Bearer", "what is asked for")
    ask("POST", "/ingest", 200, "fedcba9876543210", events=100)  # which use up the rate for 100 s
    expect(ask("POST", "/ingest", 429, "fedcba9876543210")[0].getheader("Retry-After"), "when to come again")
    ask("GET", "/events?limit=1", 200, key.token(role="reader"))
    ask("GET", "/events?limit=1", 403, key.token())
    ask("GET", "/events?limit=1", 401, key.token()[:-2])
    # A browser asks first, without the token, and reads an answer only if that names the page's origin.
    for where in ("/ingest", "/events"):
        page = {"Origin": "https://charts.test", "Access_Control_Request_Method": "POST",
                "Access_Control_Request_Headers": "authorization,content-type"}
        allowed = ask("OPTIONS", where, 204, **page)[0]
        expect_equal(allowed.getheader("Access-Control-Allow-Origin"), "https://charts.test", "the preflight")
        expect("Authorization" in allowed.getheader("Access-Control-Allow-Headers"), "the headers")
        stranger = ask("OPTIONS", where, 204, **dict(page, Origin="https://charts.test.evil"))[0]
        expect_equal(stranger.getheader("Access-Control-Allow-Origin"), None, "a preflight of another page")
    for method, where, role in (("POST", "/ingest", "producer"), ("GET", "/events?limit=1", "reader")):
        for token, status in ((key.token("feed-b", role), 200), ("wrong", 401)):
            for origin, wanted in (("https://charts.test", "https://charts.test"), ("https://other.test", None)):
                answer = ask(method, where, status, token, Origin=origin)[0]
                expect_equal(answer.getheader("Access-Control-Allow-Origin"), wanted, "%s for %s" % (where, origin))
                expect_equal(answer.getheader("Vary"), "Origin", "what a cache has to know")
    node.stop()


def test_subscription_expires():
    """a subscription gets no event from after the end of its token, and is told why it ends"""
    key, port = Key("k"), free_port()
    node = Node("expiry", auth__jwt__keys=write("keys5.json", key_set(key)), auth__jwt__leeway_s=0,
                http__listen='"127.0.0.1:%d"' % port, **RULES)
    node.start()
    reader, writer = (http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S) for _ in range(2))
    reader.request("GET", "/subscribe", headers={"Authorization": "Bearer " + key.token(role="reader", seconds=4),
                                                 "Accept": "application/x-ndjson"})
    ends, answer, message = time.time() + 4, reader.getresponse(), {}
    expect_equal(answer.status, 200, "the subscription")
    headers = {"Authorization": "Bearer " + key.token(), "Content-Type": "application/json"}
    while "error" not in message:
        sent = time.time()
        event = {"type": "trade", "source": "web", "timestamp": time.time_ns(), "symbol": "A", "price": 1, "size": 1}
        writer.request("POST", "/ingest", json.dumps(event), headers)
        writer.getresponse().read()
        message = json.loads(answer.readline())
        expect("error" in message or sent < ends + 1, "an event from after the token's end:", message)
    expect("the token has expired" in message["error"] and answer.read() == b"", message)
    node.stop()


def statuses(port, token):
    """The statuses of a request that sends an event, and of one that reads."""
    event = {"type": "trade", "source": "web", "timestamp": time.time_ns(), "symbol": "A", "price": 1, "size": 1}
    got = []
    for request in (("POST", "/ingest", json.dumps(event)), ("GET", "/events?limit=1", None)):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
        connection.request(*request, {"Authorization": "Bearer " + token, "Content-Type": "application/json"})
        answer = connection.getresponse()
        expect(answer.status != 503 or answer.getheader("Retry-After"), "when to come again")
        got.append(answer.status)
        connection.close()
    return tuple(got)


SENDS, READS, BOTH, REFUSED = (200, 403), (403, 200), (200, 200), (401, 401)


def test_no_keys():
    """while the node has no keys, a client is told to come again, and not that its token is wrong"""
    key, port = Key("k"), free_port()
    issuer = Server(WORK, "")
    issuer.answer = (500, "")
    node = Node("keyless", auth__jwt__keys='"%s"' % issuer.address(), auth__jwt__keys_ca=issuer.ca,
                http__listen='"127.0.0.1:%d"' % port, **RULES)
    node.start()
    says(node, "keys_refused")
    for _ in range(10):
        expect_equal(statuses(port, key.token()), (503, 503), "a good token")
    expect_equal(statuses(port, "no-token-of-an-issuer"), REFUSED, "another token")
    expect("try again later" in send(node, key.token(), 3), "the answer over TCP")
    wait_until(lambda: "issuer_failing" in str(node.json("status")["problems"]), "a problem")
    issuer.answer = (200, key_set(key))
    wait_until(lambda: statuses(port, key.token()) == SENDS, "the token is accepted")
    wait_until(lambda: "issuer_failing" not in str(node.json("status")["problems"]), "the problem is over")
    node.stop()
    issuer.stop()


def check_issuer(name, keys, usual, cases, identities=None, **header):
    """Starts a node with the lines that operate/jwt.md has for this issuer. A case is the claims that differ from the
    usual ones, with None for one that is missing, and the statuses. The first of the keys signs."""
    with open(os.path.join(ROOT, "docs/operate/jwt.md"), encoding="utf-8") as f:
        block = re.search(r"```yaml\n# %s\n(.*?)```" % name, f.read(), re.DOTALL).group(1)
    rules = dict(re.findall(r"^(\w+): (.*?)(?: +#.*)?$", block, re.M))
    (key, jwk), *others = keys
    port, now = free_port(), int(time.time())
    listed = [{k: v for k, v in {**k.jwk(), **more}.items() if v is not None} for k, more in (*others, (key, jwk))]
    rules["keys"] = write(name + ".json", json.dumps({"keys": listed}))
    node = Node(name, http__listen='"127.0.0.1:%d"' % port, **{"auth__jwt__" + k: v for k, v in rules.items()},
                **({"auth__identities_file": write(name + ".yaml", identities)} if identities else {}))
    node.start()
    usual = {"iss": rules["issuer"], "iat": now, "exp": now + 3600, **usual(rules["audiences"].strip("[]"))}
    for claims, wanted in (*cases, ({**cases[0][0], "exp": now - 100}, REFUSED),
                           ({**cases[0][0], "iss": rules["issuer"] + "x"}, REFUSED),
                           ({**cases[0][0], "aud": "another-service"}, REFUSED)):
        token = key.signed({k: v for k, v in {**usual, **claims}.items() if v is not None}, **header)
        expect_equal(statuses(port, token), wanted, "%s with %s" % (name, claims))
    node.stop()
    return node


def test_cognito():
    """an access token of Cognito has client_id in place of aud"""
    keys = [(Key(kid, "RS256"), {}) for kid in ("q7+Zr/0aXk=", "Lm3/u+99Pw=")]
    check_issuer("Cognito", keys, lambda client: {
        "sub": client, "client_id": client, "token_use": "access", "scope": "sluice/producer", "version": 2}, [
        ({}, SENDS), ({"scope": "openid", "cognito:groups": ["staff", "sluice/reader"], "username": "ann"}, READS),
        ({"client_id": "another-client"}, REFUSED), ({"client_id": None}, REFUSED), ({"token_use": "id"}, REFUSED),
        ({"token_use": None}, REFUSED), ({"aud": []}, REFUSED), ({"scope": "other/producer"}, REFUSED)])


def test_keycloak():
    """Keycloak has the roles of a realm and of each client in objects, and lists a key for encryption"""
    keys = [(Key("sig", "RS256"), {"x5c": ["TUlJ"], "x5t#S256": "eA"}),
            (Key("enc", "RS256"), {"use": "enc", "alg": "RSA-OAEP"})]
    admin = {"roles": ["sluice.admin"]}
    check_issuer("Keycloak", keys, lambda audience: {
        "sub": "7d1c", "aud": [audience, "account"], "typ": "Bearer", "azp": "feed", "scope": "profile email"}, [
        ({"realm_access": {"roles": ["offline_access", "sluice.producer"]}}, SENDS),
        ({"realm_access": {"roles": ["offline_access"]}, "resource_access": {"sluice": admin}}, BOTH),
        ({"resource_access": {"account": admin}}, REFUSED), ({"realm_access": ["sluice.admin"]}, REFUSED),
        ({"realm_access": admin, "aud": "account", "azp": "sluice", "client_id": "sluice"}, REFUSED),
        ({"scope": "sluice.admin", **admin}, REFUSED)], typ="JWT")


def test_entra():
    """Entra has scp for users and roles for applications, and its keys name no algorithm"""
    more = {"alg": None, "x5t": "eA", "x5c": ["TUlJ"], "issuer": "https://login.microsoftonline.com/{tenantid}/v2.0"}
    node = check_issuer("Entra", [(Key(kid, "RS256"), more) for kid in "ab"], lambda audience: {
        "sub": "Zk-3", "oid": "51aa", "aud": audience, "azp": "0c7e", "azpacr": "1", "ver": "2.0"}, [
        ({"scp": "User.Read sluice.reader"}, READS), ({"roles": ["sluice.producer"], "idtyp": "app"}, SENDS),
        ({"scp": "sluice.reader", "roles": ["sluice.producer"]}, BOTH), ({}, REFUSED),
        ({"scp": "User.Read", "roles": []}, REFUSED)], typ="JWT", x5t="eA")
    for config, wanted in ((node.config, ["scp", "roles"]), (Node("defaults").config, "scope")):
        expect_equal(node.json("config", "show", "--file", config)["keys"]["auth.jwt.role_claim"]["value"], wanted,
                     "role_claim as JSON")


def test_google():
    """a token of Google has no role, so the identities file gives one, and only to those whom it names"""
    identities = ("feed@p.test: {role: producer}\nann@p.test: {role: reader}\nrate@p.test: {events_per_s: 10}\n"
                  "own@p.test: {token: 0123456789abcdef, role: admin}\n\"*\": {events_per_s: 1000}\n")
    check_issuer("Google", [(Key("3f9a", "RS256"), {})], lambda audience: {
        "sub": "104277", "azp": "104277", "aud": audience, "email": "feed@p.test", "email_verified": True}, [
        ({}, SENDS), ({"email": "ann@p.test"}, READS), ({"iss": "accounts.google.com"}, SENDS),
        ({"iss": "http://accounts.google.com"}, REFUSED), ({"email_verified": False}, REFUSED),
        ({"email_verified": None}, REFUSED), ({"email": None, "sub": "feed@p.test"}, REFUSED),
        *(({"email": name}, REFUSED) for name in ("stranger@p.test", "rate@p.test", "own@p.test", "*")),
        ({"scope": "sluice.admin"}, SENDS), ({"scope": "sluice.reader"}, REFUSED), ({"events": {}}, REFUSED)],
        identities, typ="JWT")
    node = Node("no-issuer", auth__identities_file=write("roles.yaml", identities))
    node.launch()
    expect(node.ended() != 0 and "there is no auth.jwt.issuer" in node.stderr(), node.stderr())
    node.process = None
