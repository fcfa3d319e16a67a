"""test_put_events_clients.py - the AWS SDK for JavaScript and a recent AWS CLI call PutEvents at a node."""
import json
import os
import subprocess

from programs import from_conda, from_npm
from put_events_rig import LosingProxy, envelopes, http_node, identities
from sluice_node import WAIT_S, expect_equal

PROGRAM = """
const { EventBridgeClient, PutEventsCommand } = require('@aws-sdk/client-eventbridge')
const [endpoint, systemClockOffset] = JSON.parse(process.argv[1])
const entry = { Source: 'shop', DetailType: 'js', Detail: '{"n":1}',
  Time: new Date(1700000000123), EventBusName: 'market' }
new EventBridgeClient({ endpoint, systemClockOffset })
  .send(new PutEventsCommand({ Entries: [entry, { ...entry, Detail: '{' }] }))
  .then(answer => console.log(JSON.stringify(answer)), error => console.log(JSON.stringify(error.name)))
"""


def test_javascript():
    """its retry stores nothing twice, it corrects a wrong clock by the node's answer, and it knows the errors"""
    modules = from_npm("eventbridge", "@aws-sdk/client-eventbridge@3.1190.0")
    node = http_node("node", auth__identities_file=identities())

    def put(url, clock_ms=0, **more):
        return json.loads(subprocess.check_output(["node", "-e", PROGRAM, json.dumps([url, clock_ms])], timeout=WAIT_S,
                                                  env=dict(os.environ, NODE_PATH=modules, **more)))
    proxy = LosingProxy(node.http)
    answer = put(proxy.url)
    expect_equal([a["Entries"] for a in proxy.answers], [answer["Entries"]] * 2, "both attempts")
    expect_equal((answer["FailedEntryCount"], answer["Entries"][1]["ErrorCode"]), (1, "MalformedDetail"), "the error")
    expect_equal([(e["id"], e["time"], e["event-bus-name"]) for e in envelopes(node, "js")],
                 [(answer["Entries"][0]["EventId"], "2023-11-14T22:13:20Z", "market")], "stored")
    expect_equal(put(node.url, -3600000)["$metadata"]["attempts"], 2, "attempts with a wrong clock")
    expect_equal(put(node.url, AWS_SECRET_ACCESS_KEY="wrong"), "InvalidSignatureException", "a wrong secret")
    expect_equal(len(envelopes(node, "js")), 2, "events of two calls")


def test_cli_retry():
    """the CLI's retry stores nothing twice; Debian's version is too old to send an invocation id"""
    aws = os.path.join(from_conda("awscli", "awscli>=2.36"), "aws")
    node = http_node("cli", auth__identities_file=identities())
    proxy = LosingProxy(node.http)
    answer = json.loads(subprocess.check_output([aws, "events", "put-events", "--endpoint-url", proxy.url, "--entries",
                                                 "Source=shop,DetailType=cli,Detail='{}'"], timeout=WAIT_S))
    expect_equal(proxy.answers, [answer] * 2, "both attempts")
    expect_equal([e["id"] for e in envelopes(node, "cli")], [answer["Entries"][0]["EventId"]], "stored")
