"""test_aws_roles.py - a bucket and functions get their keys from imitations of AWS's endpoints for roles.

The fixture `aws` points all three endpoints at loopback, whichever one a test uses.
"""
import gzip
import json
import os
import pathlib
import ssl
import time
import urllib.parse
from collections.abc import Iterator

import botocore.session
import botocore.utils
import pytest

import rule_rig
from archive_rig import EAGER, archived, problem, send
from flow_rig import Functions, flow, machine, reply, task
from s3_server import REGION, S3Server, tag
from sluice_node import WORK, Node, expect, expect_equal, wait_until
from target_servers import Certificates, Request, Webhook

ROLES = ("web_identity", "container", "instance")
ARN, ROLES_PATH = "arn:aws:iam::123456789012:role/a+b", "/latest/meta-data/iam/security-credentials/"
MARGIN_S = 30  # keys with less time left sign no call


class Endpoint(Webhook):
    """Answers anything with `answer`. A request's path begins with its method."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(tls)
        self.base = self.url.removesuffix("/hook")

        class Handler(self.server.RequestHandlerClass):  # type: ignore[name-defined]
            path: str

            def do_POST(self) -> None:
                self.path = self.command + " " + self.path
                if self.command in ("GET", "CONNECT"):
                    self.headers["Content-Length"] = "0"
                super().do_POST()

            do_GET = do_PUT = do_CONNECT = do_POST

        self.server.RequestHandlerClass = Handler


class Aws(Endpoint):
    """Gives keys that its store accepts. Every secret has the word "hush" in it."""

    def __init__(self, s3: S3Server) -> None:
        super().__init__()
        self.s3, self.answer, self.life_s, self.file = s3, self.serve, 3600, pathlib.Path(WORK, "role-token")
        self.rotate("FIRST")

    def rotate(self, key: str) -> None:
        self.key, self.token = key, "hush+&=" + key
        self.file.write_text(self.token + "\n", encoding="ascii")
        self.s3.keys = {key: ("hush/secret", "hush+session==")}

    def serve(self, r: Request) -> bytes:
        secret, session = self.s3.keys[self.key]
        keys = {"AccessKeyId": self.key, "SecretAccessKey": secret,
                "Expiration": time.strftime("%FT%TZ", time.gmtime(time.time() + self.life_s))}
        form = dict(urllib.parse.parse_qsl(r.body.decode()))
        if r.path == "POST /" and form == {"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15",
                                           "RoleArn": ARN, "RoleSessionName": "sluice", "WebIdentityToken": self.token}:
            return reply(tag("AssumeRoleWithWebIdentityResponse", tag("AssumeRoleWithWebIdentityResult", tag(
                "Credentials", tag("SessionToken", session), *(tag(*k) for k in keys.items())))).encode())
        if r.path == "PUT /latest/api/token" and r.headers["X-aws-ec2-metadata-token-ttl-seconds"]:
            return reply(self.token.encode())
        of_instance = (r.path, r.headers["X-aws-ec2-metadata-token"])
        if of_instance == ("GET " + ROLES_PATH, self.token):
            return reply(b"a+b")
        if of_instance == ("GET " + ROLES_PATH + "a+b", self.token) or \
                (r.path, r.headers["Authorization"]) == ("GET /hush", self.token):
            return reply({**keys, "Token": session})
        return self.refuse(r)

    def refuse(self, _: Request) -> bytes:
        return reply(tag("Error", tag("Code", "AccessDenied"), tag("Message", self.token)).encode(), 403)


@pytest.fixture(autouse=True)
def aws(monkeypatch: pytest.MonkeyPatch) -> Iterator[Aws]:
    for name in [n for n in os.environ if n.startswith("AWS_") or n.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with S3Server() as s3, Aws(s3) as a:
        for name, value in {"ENDPOINT_URL": s3.endpoint, "ENDPOINT_URL_STS": a.base, "REGION": REGION, "ROLE_ARN": ARN,
                            "EC2_METADATA_SERVICE_ENDPOINT": a.base + "/", "WEB_IDENTITY_TOKEN_FILE": a.file,
                            "CONTAINER_CREDENTIALS_FULL_URI": a.base + "/hush",
                            "CONTAINER_AUTHORIZATION_TOKEN_FILE": a.file, "CONFIG_FILE": os.devnull,
                            "SHARED_CREDENTIALS_FILE": os.devnull}.items():
            monkeypatch.setenv("AWS_" + name, str(value))
        yield a


def refusal(role: str, **settings: str) -> str:
    """What a command says that wants to read an empty bucket."""
    node = Node("reader", archive__credentials__role=role, **settings)
    done = node.cli("query", "--dir", "s3://ticks/empty", "--config", node.config, code=None)
    expect(done.returncode > 0 and b"hush" not in done.stderr, done)
    return done.stderr.decode()


def says(role: str, words: str, **settings: str) -> None:
    said = refusal(role, **settings)
    expect(words in said, said)


def test_botocore_agrees_with_the_imitation(aws: Aws) -> None:
    """so the other tests speak AWS's protocols"""
    sts = botocore.session.Session().create_client("sts", REGION, endpoint_url=aws.base, aws_access_key_id="none",
                                                   aws_secret_access_key="none")
    answer = sts.assume_role_with_web_identity(RoleArn=ARN, RoleSessionName="sluice", WebIdentityToken=aws.token)
    instance = botocore.utils.InstanceMetadataFetcher(timeout=60, base_url=aws.base + "/")
    expect_equal([answer["Credentials"]["SessionToken"], instance.retrieve_iam_role_credentials()["token"]],
                 ["hush+session=="] * 2, "the session tokens")


@pytest.mark.parametrize("role", ROLES)
def test_bucket(aws: Aws, role: str) -> None:
    """the archive, the table and a command use a role, whose token and keys change"""
    aws.answer = aws.refuse if role == "web_identity" else aws.serve
    bundle = os.path.join(WORK, role + ".tar.gz")
    with Node(role, **EAGER, archive__url="s3://ticks/log", table__url="s3://ticks/lake",
              archive__credentials__role=role) as node:
        if role == "web_identity":
            problem(node, "the %s role gives no credentials: 127.0.0.1:%d answers 403 AccessDenied" % (role, aws.port))
            aws.answer = aws.serve
        send(node, "first")
        wait_until(lambda: aws.s3.newest("lake/") and aws.s3.newest("log/"), "both have written to the bucket")
        aws.rotate("SECOND")
        archived(node, send(node, "second"))
        expect_equal(node.cli("query", "--dir", "s3://ticks/log", "--config", node.config, "--count").stdout, b"400\n",
                     "the events in the bucket")
        node.cli("debug", "bundle", bundle)
    with gzip.open(bundle) as f:
        expect(b"hush" not in f.read() + pathlib.Path(node.log).read_bytes(), "a secret is in the bundle or the log")


@pytest.mark.parametrize("role", ROLES)
def test_one_failure_ends_no_command(aws: Aws, role: str) -> None:
    """it gets as far as the bucket, but a refusal is final"""
    aws.script.append(403)
    says(role, "answers 403")
    aws.script.extend([503, 400])
    expect("gives no credentials" not in refusal(role) and aws.s3.requests, "the bucket was not asked")


def test_only_the_named_source_is_asked(aws: Aws, monkeypatch: pytest.MonkeyPatch) -> None:
    """no role stands in for keys, and neither keys nor IMDSv1 for a role"""
    says("none", "there are no credentials")
    says("instance", "excludes a file", archive__credentials__profile="other")
    says("none", "role needs lambda and a region",
         rules__functions=json.dumps({"f": {"http": aws.base, "role": "instance"}}))
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "STATIC")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hush")
    aws.answer = 404
    says("instance", "answers 404")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "True")
    says("instance", "AWS_EC2_METADATA_DISABLED")
    expect_equal(({r.path for r in aws.requests}, aws.s3.requests), ({"PUT /latest/api/token"}, []), "the requests")


def test_bad_answers_and_tokens(aws: Aws) -> None:
    """each gets a sentence without a secret"""
    aws.life_s = -1
    for role in ROLES:
        for aws.answer, words in ((aws.serve, "this machine's clock"), (reply(b"hush"), "has no access key id"),
                                  (reply(b"hush" * 9000), "too long"),
                                  ((307, {"Location": aws.s3.endpoint}), "answers 307")):
            if (role, aws.answer) != ("instance", aws.serve):  # whose expired keys are tried
                says(role, words)
    aws.answer = reply({"AccessKeyId": "A", "SecretAccessKey": "hush", "Token": "hush"})
    says("container", "a valid Expiration")
    for token, words in (("hush\nhush", "several lines"), ("\n", "there is no token"), ("hush" * 6000, "too large")):
        aws.file.write_text(token, encoding="ascii")
        says("container", words)
    aws.file.unlink()
    says("web_identity", "cannot read the token")
    expect_equal(aws.s3.requests, [], "the requests to the store")


def test_an_instances_expired_keys_are_tried(aws: Aws) -> None:
    """while its metadata service has only those, or is down; if they are refused, the status has both reasons"""
    aws.life_s = -60
    with Node("outage", **EAGER, archive__url="s3://ticks/log", archive__credentials__role="instance") as node:
        archived(node, send(node, "first"))
        aws.answer, asked = 503, len(aws.requests)
        wait_until(lambda: archived(node, send(node, "down%d" % len(aws.requests), 1)) or len(aws.requests) > asked + 1,
                   "the service has failed")
        archived(node, send(node, "second"))
        aws.life_s = 3600
        aws.rotate("SECOND")
        last = send(node, "third")
        problem(node, "InvalidAccessKeyId: No; the keys are old, because the instance role gives no credentials")
        aws.answer = aws.serve
        archived(node, last)


def test_a_container_without_a_token_file(aws: Aws, monkeypatch: pytest.MonkeyPatch) -> None:
    """it sends no token, or the one of the environment"""
    monkeypatch.delenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
    refusal("container")
    monkeypatch.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", aws.token)
    refusal("container")
    expect_equal([aws.requests[i].headers["Authorization"] for i in (0, -1)], [None, aws.token], "the tokens")


def test_tls_and_proxies(aws: Aws, monkeypatch: pytest.MonkeyPatch) -> None:
    """a token goes only to a server that is known to be local or has a certificate, and a proxy never sees it"""
    pki = Certificates()
    with Endpoint(pki.context()) as secure, Endpoint() as proxy:
        aws.answer, secure.answer, proxy.answer = 418, 419, 502
        monkeypatch.setenv("http_proxy", proxy.base)
        for role in ROLES:
            says(role, "answers 418")
        # The same imitation, under a name that Sluice does not know as loopback.
        monkeypatch.setenv("AWS_ENDPOINT_URL_STS", "http://[::ffff:127.0.0.1]:%d" % aws.port)
        says("web_identity", "needs https://")
        monkeypatch.setenv("AWS_ENDPOINT_URL_STS", secure.base)
        says("web_identity", "certificate")
        monkeypatch.setenv("AWS_CA_BUNDLE", pki.ca)
        says("web_identity", "answers 419")
        monkeypatch.setenv("https_proxy", proxy.base)
        refusal("web_identity")
        expect_equal({r.path for r in proxy.requests}, {"CONNECT 127.0.0.1:%d" % secure.port}, "the proxy's requests")


def caller(name: str, server: Functions, role: str = "web_identity") -> Node:
    return Node(name, rules__functions=json.dumps({
        "open": {"lambda": server.base}, "signed": {"lambda": server.base, "region": REGION, "role": role}}))


def test_late_keys_make_no_dead_letter(aws: Aws) -> None:
    """an execution runs out of time meanwhile and begins again, and later events wait in the log"""
    aws.answer = aws.refuse
    with Functions() as server, caller("late", server) as node:
        rule_rig.put(node, "late", "late", flow({**machine(A=task("open", Next="B"), B=task("signed")),
                                                 "TimeoutSeconds": 3}))
        rule_rig.send(node, "late", [0])
        expect("403 AccessDenied" in str(rule_rig.reaches(node, "late", state="failing")), "the reason is not shown")
        rule_rig.send(node, "late", range(1, 10))
        wait_until(lambda: len(aws.requests) > 4, "four pauses of a second have outlasted the execution")
        expect_equal(len(server.calls), 1, "the calls without keys")
        aws.answer = aws.serve
        rule_rig.reaches(node, "late", delivered=10, deadLetters=0)
        expect_equal((len(server.of("open")), len({c.key for c in server.of("open")}), len(server.of("signed"))),
                     (11, 10, 10), "first calls, their keys, and signed calls")


def test_refused_expired_keys_make_no_dead_letter(aws: Aws) -> None:
    """an instance's expired keys sign calls, and a call that is refused for them waits for new ones"""
    aws.life_s = -60
    with Functions() as server, caller("expired", server, "instance") as node:
        rule_rig.put(node, "expired", "expired", flow(machine(A=task("signed"))))
        rule_rig.send(node, "expired", [0])
        rule_rig.reaches(node, "expired", delivered=1)
        server.does["signed"] = lambda call: 403 if "=FIRST/" in call.request.headers["Authorization"] else reply({})
        rule_rig.send(node, "expired", [1])
        wait_until(lambda: len(server.calls) > 2, "the refused call is made again")
        aws.life_s = 3600
        aws.rotate("SECOND")
        rule_rig.reaches(node, "expired", delivered=2, deadLetters=0)


def test_own_timeout_is_final(aws: Aws) -> None:
    """an execution does not begin again because another one waits for keys, or because it has waited briefly"""
    choice = {"Type": "Choice", "Default": "Signed",
              "Choices": [{"Variable": "$.symbol", "StringEquals": "SYM0", "Next": "Open"}]}
    with Functions() as server, caller("final", server) as node:
        server.does["open"] = server.held
        rule_rig.put(node, "final", "final", flow({
            **machine(Which=choice, Signed=task("signed", Next="Open"), Open=task("open")), "TimeoutSeconds": 3}))
        rule_rig.send(node, "final", [0, 1])
        rule_rig.reaches(node, "final", deadLetters=2)
        expect_equal((len(server.of("open")), len(server.of("signed"))), (2, 1), "the calls")


def test_calls_go_on_during_a_renewal(aws: Aws) -> None:
    """the old keys serve while the endpoint fails or hangs, and the new ones as soon as it answers"""
    with Functions() as server, caller("renewal", server) as node:
        def key_of_a_call() -> str:
            n = len(server.calls)
            rule_rig.send(node, "renewal", [n])
            wait_until(lambda: len(server.calls) > n, "the function is called")
            return server.calls[n].request.headers["Authorization"].split("=")[1].split("/")[0]

        aws.life_s = MARGIN_S + 3
        rule_rig.put(node, "renewal", "renewal", flow(machine(A=task("signed"))))
        expect_equal(key_of_a_call(), "FIRST", "the key")
        aws.life_s = 3600
        aws.rotate("SECOND")
        wait_until(lambda: key_of_a_call() == "SECOND", "the keys are renewed, although nobody has refused them")

        aws.script.extend([503, lambda r: server.held() or aws.serve(r)])
        aws.answer, server.does["signed"] = 503, lambda _: 403  # a refusal makes the keys due
        key_of_a_call()
        rule_rig.reaches(node, "renewal", deadLetters=1)
        server.does.clear()
        wait_until(lambda: key_of_a_call() and not aws.script, "one request has failed, and the next one hangs")
        expect_equal(key_of_a_call(), "SECOND", "the key meanwhile")
        aws.rotate("THIRD")
        aws.token = "hush+&=SECOND"
        server.gate.set()
        wait_until(lambda: key_of_a_call() == "THIRD", "the request that hung gives new keys")
        rule_rig.reaches(node, "renewal", delivered=len(server.calls) - 1, deadLetters=1)
        expect("answers 503; the old ones serve" in node.stderr(100), node.stderr(100))
