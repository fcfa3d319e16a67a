"""test_formats.py - mappings: the ready ones and a cluster's own, by POST /ingest, `sluice send` and `sluice format`.
The examples in docs/reference/mappings.md are run as they are written.
"""
import decimal
import json
import os
import re
import subprocess
import time

import pytest

from sluice_cluster import Cluster
from sluice_node import BIN, ROOT, WORK, Node, expect, expect_equal, free_port, wait_until
from token_issuer import AUDIENCE, ISSUER, Key, key_set

BODIES = [
    '{"type":"trade","symbol":"ONE","price":20.25,"volume":7,"exchange":"NASDAQ","meta":{"desk":"a","live":true}}',
    '{"type":"trade","ticker":"TWO","price":"31.10","quantity":2,"side":"SELL","timestamp":"2020-03-02T14:30:00.5Z"}',
    '{"type":"quote","symbol":"ONE","bid":20.24,"ask":20.26,"bidSize":100,"askSize":900}',
    '{"type":"orderbook","symbol":"ONE","bids":[[20.24,100],[20.2,50]],"asks":[[20.26,900]]}',
    '{"type":"trade","remark":"no symbol, no price"}',
    '{"type":"ping","n":12345678901234567890.5}',
]
FEED = """fields:
  type: {value: trade}
  id: {join: [s, n]}
  timestamp: {from: t, unit: ms}
  symbol: s
  price: {from: p, unit: %s}
"""


def write(name, text):
    path = os.path.join(WORK, name)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    return path


def exact(text):
    return json.loads(text, parse_float=decimal.Decimal)


def curl(at, path, *options, status=200):
    def answered():
        out = subprocess.run(["curl", "-s", "-w", "%{http_code}", *options,
                              "http://%s%s" % (at.keys["http.listen"], path)],
                             capture_output=True, text=True, check=True).stdout
        return None if out.endswith("503") and status != 503 else out  # a slow disk pushes back
    out = wait_until(answered, "the node takes the request")
    expect_equal(int(out[-3:]), status, "status for %s; the answer: %s" % (options, out[:500]))
    return exact(out[:-3])


def post(body, *options, path="/ingest", status=200, at=None):
    return curl(at or node, path, "-d", body, *options, status=status)


def stored(body, *options, at=None, reader=(), **more):
    place = post(body, *options, at=at, **more)["events"][0]["ingestionId"]
    return curl(at or node, "/events/" + place, *reader)


def listen():
    return "127.0.0.1:%d" % free_port()


@pytest.fixture(scope="module", autouse=True)
def shared():
    global node
    node = Node("formats", http__listen=listen(), http__format="open", log__segment_bytes="1MiB")
    node.start()


def test_open():
    """each body is taken as curl posts it, has its fields, and comes back whole"""
    events = [stored(body) for body in BODIES]
    expect_equal([e["extra"] for e in events], [exact(body) for body in BODIES], "the producers' objects")
    expect_equal([e["type"] for e in events], ["trade", "trade", "quote", "orderbook", "trade", "ping"], "types")
    expect_equal([str(events[0][k]) for k in ("symbol", "price", "size", "venue", "source")],
                 ["ONE", "20.25", "7", "NASDAQ", "anonymous"], "the first trade")
    expect_equal([str(events[1][k]) for k in ("symbol", "size", "aggressor", "venueTimestamp")],
                 ["TWO", "2", "sell", "2020-03-02T14:30:00.500000000Z"], "the second trade")
    expect_equal((str(events[2]["bidPrice"]), events[2]["askSize"]), ("20.24", 900), "the quote")
    expect_equal([level["size"] for level in events[3]["bids"] + events[3]["asks"]], [100, 50, 900], "the book")
    expect(all(e["timestamp"] == e["receiveTime"] for e in events), "the time is not that of arrival")
    for many in ("[%s]" % ",".join(BODIES), "\n".join(BODIES), "".join(BODIES)):
        answer = post(many)
        expect_equal((answer["success"], answer["accepted"], answer["eventId"]), (True, 6, answer["events"][0]["id"]),
                     many)


def test_bars():
    """a trade whose numbers do not fit is stored, and counts in no bar"""
    wrong = ['"price":"n/a"', '"price":1e-30', '"price":{"a":1}', '"price":9223372036854775807', '"size":1',
             '"price":5,"size":-1', '"price":5,"volume":"many"']
    for members in wrong:
        expect("price" not in stored('{"type":"trade","symbol":"BAR",%s}' % members), members)
    post('{"type":"trade","symbol":"BAR","price":3,"size":4,"exchange":"A LONG NAME","side":"short"}')
    bars = curl(node, "/bars?length=1d&symbol=BAR")["bars"]
    expect_equal([(b["low"], b["high"], b["volume"]) for b in bars], [(3, 3, 4)], "the bars")


def test_identity():
    """equal bodies are two events, unless a key, or an id with a timestamp, shows that they were sent twice"""
    shapes = ['"x"', "7", "null", '{"a":[1]}', '"%s"' % ("y" * 300), '"1999-01-01T00:00:00Z"', "4102444800000",
              '"hex:z"']
    bodies = ['{"type":"trade","price":1,"%s":%s}' % (name, v)
              for name in ("id", "source", "timestamp") for v in shapes]
    expect_equal(post("\n".join(bodies * 2))["accepted"], 2 * len(bodies), "with one of these members")
    both = ['{"type":"trade","price":%d,"id":%s,"timestamp":%s}' % (p, v, v)
            for v in shapes if v != "null" for p in (1, 2)]
    expect_equal(post("\n".join(both))["accepted"], len(both), "with an id and a timestamp")
    expect_equal(post("\n".join(both))["duplicates"], len(both), "the same again")
    first, again = (post("\n".join(BODIES), "-H", "Idempotency-Key: k1") for _ in range(2))
    expect_equal((first["accepted"], again["duplicates"], again["success"], again["eventId"]), (6, 6, True, "k1/0"),
                 "a key")
    expect_equal(post(BODIES[1], "-H", "Idempotency-Key: k1", status=409)["success"], False, "a key for another body")


def test_stray_quotes():
    """two stray quotes do not make one row of two, and the table is refused"""
    table = ("exchange,symbol,timestamp,local_timestamp,id,side,price,amount\n"
             'x,A,1704067200000000,1,"1,buy,1.5,2\nx,A,1704067202000000,1,3",buy,1.5,2\n')
    answer = post(table, "-H", "Content-Type: text/csv", path="/ingest?format=tardis-trades", status=400)
    expect(answer["line"] == 2 and "a quote without its end" in answer["error"], answer)


def test_refusals():
    """a refusal names its member and place, the strict form stays strict, and foreign web pages cannot send"""
    answer = post(BODIES[0] + '\n{"kind":1}', status=400)
    expect_equal([answer[k] for k in ("success", "field", "event", "line")], [False, "type", 2, 2], "without a type")
    for body, words in (('{"type":"a","b":1,"b":2}', "column 19"),
                        ('{"type":"a","b":%s}' % ("[" * 50 + "]" * 50), "nested"),
                        ('{"type":"a","b":"%s"}' % ("x" * 70000), "longer"), ('{"type":"a"} 7', "begins with {")):
        expect(words in post(body, status=400)["error"], words)
    for table, words in (("type,%s\na,1" % ("n" * 257), "column 2 is longer"), ("type;n\na;1", "key separator"),
                         ("Trades,,\ntype,n,m", "columns 2 and 3 have no name")):
        expect(words in post(table, "-H", "Content-Type: text/csv", status=400)["error"], words)
    expect("no format" in post(BODIES[0], path="/ingest?format=nothing", status=400)["error"], "an unknown format")
    post(BODIES[0], path="/ingest?format=open&round=2", status=400)
    expect("success" not in post(BODIES[0], path="/ingest?format=strict", status=415), "the strict answer")
    post(BODIES[0], "-H", "Content-Type: application/json", path="/ingest?format=strict", status=400)
    post(BODIES[0], "-H", "Origin: https://page.example", status=403)


def test_tokens():
    """a token without scopes has the default role, its name is the source, and every origin may be allowed"""
    key = Key("k")
    with Node("tokens", http__listen=listen(), http__format="open", http__cors__origins='["*"]',
              auth__jwt__issuer='"%s"' % ISSUER, auth__jwt__audiences="[%s]" % AUDIENCE,
              auth__jwt__default_role="producer",
              auth__jwt__keys=write("keys.json", key_set(key)),
              auth__identities_file=write("identities.yaml", "bob: {sources: [z, desk]}\neve: {role: reader}\n")) as at:
        def source(name, scheme="Bearer "):
            return stored(BODIES[0], "-H", "Authorization: " + scheme + key.token(name, scope="openid"),
                          "-H", "Origin: https://page.example", at=at,
                          reader=("-H", "Authorization: Bearer " + key.token(role="reader")))["source"]
        expect_equal([source("ann"), source("ann", ""), source("bob")], ["ann", "ann", "desk"], "sources")
        expect(source("n" * 99 + "a") != source("n" * 99 + "b"), "two long names are one source")
        for token in (key.token("eve", scope=""), key.token("ann", role="reader")):
            post(BODIES[0], "-H", "Authorization: Bearer " + token, at=at, status=403)
        post(BODIES[0], at=at, status=401)


def test_page():
    """the page's mappings make the events that it shows, and the same by HTTP and by `sluice send`"""
    with open(os.path.join(ROOT, "docs/reference/mappings.md"), encoding="utf-8") as f:
        examples = re.findall(r"```yaml\n# (\w+)\.yaml\n(.*?)```.*?```(json|csv)\n(.*?)```.*?```json\n(.*?)```",
                              f.read(), re.S)
    expect_equal([e[2] for e in examples], ["json", "csv", "json"], "the page's examples")
    node.set("skew.past_ms", "31622400000")
    for name, mapping, kind, body, event in examples:
        tried = node.cli("format", "test", write(name + ".yaml", mapping), text=body.encode())
        expect_equal(exact(tried.stdout), exact(event), "`sluice format test`")
        node.cli("format", "set", name, write(name + ".yaml", mapping))
        expect_equal(node.cli("format", "show", name).stdout.decode(), mapping, "`sluice format show`")
        expect_equal(send("--" + kind, write("body", body), "--format", name, "--history")["accepted"], 1, "sent")
        recent = body.replace("2026-12-21",
                              time.strftime("%Y-%m-%d", time.gmtime(time.time() - 2 * 86400))).replace("77", "78")
        recent = recent.replace("1797863400250", str(int(time.time() * 1000)))
        path = write("body", recent)
        expect_equal(curl(node, "/ingest?format=%s&source=%s" % (name, name), "--data-binary", "@" + path)["accepted"],
                     1, "posted")
        expect_equal(send("--" + kind, path, "--format", name)["duplicates"], 1, "sent after it was posted")
    listed = node.json("format", "list")["formats"]
    expect_equal([f["name"] for f in listed if not f["ready"]], ["feed", "stream", "ticks"], "the cluster's formats")
    expect_equal(sorted(f["name"] + ".yaml" for f in listed if f["ready"]),
                 sorted(os.listdir(os.path.join(ROOT, "userspace/common/import/formats"))), "the ready ones")


def test_vendors_over_http():
    """parameters say what a body does not, a deep book is whole, and a body of heartbeats is no fault"""
    now_ms = int(time.time() * 1000)
    rows = "7,10.5,2,21,%d,True,True\n" % now_ms * 2
    expect("?NAME=VALUE" in post(rows, path="/ingest?format=binance-trades", status=400)["error"], "no symbol")
    event = stored(rows, path="/ingest?format=binance-trades&symbol=VEN&source=a%20desk")
    expect_equal((event["symbol"], event["source"], event["aggressor"]), ("VEN", "a desk", "sell"), "the trade")
    again = post(rows, path="/ingest?format=binance-trades&source=a%20desk&file=VEN-trades-2024-01.csv")
    expect_equal((again["accepted"], again["duplicates"]), (0, 2), "two equal rows, sent again")
    ticks = "<DATE>\t<TIME>\t<BID>\t<ASK>\n%s\t1.5\t1.6\n" % time.strftime("%Y.%m.%d\t%H:%M:%S", time.gmtime(
        now_ms // 1000 + 7200))
    event = stored(ticks, path="/ingest?format=mt5-ticks&symbol=VEN&time-zone=%2B02:00")
    expect_equal(event["timestamp"][:19], time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now_ms // 1000)), "the zone")
    post(ticks, path="/ingest?format=mt5-ticks&symbol=VEN&time-zone=../../nowhere", status=400)
    bar = stored("[[%d,1,3,1,2,7]]" % (now_ms // 1000), path="/ingest?format=coinbase&symbol=B&bar-length=5m")
    expect_equal(bar["lengthNs"], 300 * 10**9, "the length of a bar that has none")
    answer = post('{"result":null,"id":1}', path="/ingest?format=binance-stream")
    expect_equal((answer["success"], answer["accepted"], answer["events"]), (True, 0, []), "only a heartbeat")
    book = "exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount\n" + "".join(
        "x,DEEP,%d,1,true,bid,%d,1\n" % (now_ms * 1000, price) for price in range(1, 2501))
    answer = curl(node, "/ingest?format=tardis-book-changes", "--data-binary", "@" + write("deep", book))
    parts = [curl(node, "/events/" + e["ingestionId"]) for e in answer["events"]]
    expect_equal([p["isSnapshot"] for p in parts], [True, False, False], "the parts of the book")
    expect_equal([level["price"] for p in parts for level in p["bids"]], list(range(2500, 0, -1)), "its levels")
    expect_equal(stored(BODIES[0], path="/ingest?source=theirs")["source"], "anonymous", "a gateway's own parameter")


def send(*options, code=0, at=None):
    done = (at or node).cli("send", "--address", "127.0.0.1:%d" % (at or node).port, "--json-summary", *options,
                            code=code)
    return json.loads(done.stdout) if code == 0 else done.stderr.decode()


def test_a_live_stream():
    """an event in a pipe is sent at once, also if only a heartbeat follows it"""
    trade = '{"e":"trade","E":1,"s":"LIVE","t":%d,"p":"1","q":"1","T":%d,"m":true}\n{"result":null,"id":1}\n'
    command = [os.path.join(BIN, "sluice"), "send", "--address", "127.0.0.1:%d" % node.port, "--json", "-",
               "--format", "binance-stream"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as sender:
        for n in (2, 4):
            sender.stdin.write("".join(trade % (i, time.time() * 1000) for i in (n - 1, n)).encode())
            sender.stdin.flush()
            wait_until(lambda: len(curl(node, "/events?symbol=LIVE")["events"]) == n, "the trades are stored")
    expect_equal(sender.returncode, 0, "the exit code")


def test_dynamodb():
    """an export is loaded with its own times, and only once"""
    items = ['{"Item":{"timestamp":{"S":"2021-05-03T14:30:00Z"},"type":{"S":"trade"},"symbol":{"S":"OLD"},'
             '"price":{"N":"1.50"},"volume":{"N":"3"},"tags":{"SS":["a"]},"x":{"L":[{"NULL":true},{"BOOL":false}]}}}',
             '{"Item":{"ingestionId":{"S":"i-2"},"timestamp":{"N":"1620052201000"},"eventType":{"S":"trade"},'
             '"data":{"M":{"ticker":{"S":"OLD"},"price":{"S":"2"}}}}}']
    options = ("--json", write("export.json", "\n".join(items)), "--format", "dynamodb", "--history")
    expect_equal((send(*options)["accepted"], send(*options)["duplicates"]), (2, 2), "two runs")
    events = curl(node, "/events?symbol=OLD&order=oldest")["events"]
    expect_equal([(e["source"], e["timestamp"][:19], str(e["price"])) for e in events],
                 [("dynamodb", "2021-05-03T14:30:00", "1.5"), ("dynamodb", "2021-05-03T14:30:01", "2")], "events")
    expect_equal((events[0]["extra"]["tags"], events[0]["extra"]["x"], events[1]["id"]), (["a"], [None, False], "i-2"),
                 "rest")
    expect("line 2: timestamp: is missing" in send("--json", write("bad.json", items[0] + '\n{"type":{"S":"a"}}'),
                                                   *options[2:], code=4), "an item without a time")
    expect_equal(send("--json", write("open.json", "\n".join(BODIES)), "--format", "open", "--f", "2")["accepted"], 5,
                 "open")


def test_events_of_the_bus():
    """an item and a replay give one event; an item with a type and a time of its own stays what it was"""
    bus = {"id": "b-1", "source": "shop", "detail-type": "sale", "time": time.strftime("%FT%TZ", time.gmtime()),
           "detail": {"type": "trade", "symbol": "BUS", "price": "3"}}

    def typed(v):
        return {"M": {name: typed(of) for name, of in v.items()}} if isinstance(v, dict) else {"S": v}

    def load(**item):
        return send("--json", write("bus.json", json.dumps(typed(item)["M"])), "--format", "dynamodb")
    expect_equal(curl(node, "/ingest?format=eventbridge", "-d", json.dumps(bus))["accepted"], 1, "the replay")
    expect_equal(load(PK="a", eventData=bus | {"added": "x"})["duplicates"], 1, "the item")
    found = node.json("query", "--symbol", "BUS", "--shape", "envelope")
    expect_equal({name: found[name] for name in bus}, bus, "its envelope")
    load(type="own-item", timestamp=bus["time"], eventData=bus)
    expect_equal(node.json("query", "--type", "own-item")["extra"]["eventData"], bus, "the other item")


def test_commands():
    """mistakes have a place, and ready formats stay as they are"""
    said = node.cli("format", "set", "x", write("x.yaml", "fields:\n  type: t\n  prise: p\n"), code=2).stderr.decode()
    expect('x.yaml:3:3: there is no field "prise"; the nearest one is "price"' in said, said)
    for args in (("set", "open", write("x.yaml", FEED % 1)), ("delete", "open"),
                 ("set", "strict", write("x.yaml", FEED % 1))):
        expect(b"built in" in node.cli("format", *args, code=4).stderr, args)
    expect(b"price: \"x\"" in node.cli("format", "test", "open", text=b'{"type":"trade","price":"x"}').stderr,
           "the reason")
    expect(b"line 1: t: is missing" in node.cli("format", "test", write("x.yaml", FEED % 1), text=b'{"s":"A","n":1}',
                                                code=1).stderr,
           "a refused body")
    node.set("type.signal", "64")
    own = write("x.yaml", "fields: {type: t, body: b}")
    dated = write("dated.yaml", "fields: {type: {value: trade}, id: n, price: p}")
    expect(b'"symbol":"SAP"' in node.cli("format", "test", dated, "--symbol", "SAP", "--date", "2024-03-01",
                                         "--time-zone", "UTC", text=b'{"n":1,"p":2}').stdout, "the options of test")
    expect(b'"type":"signal"' in node.cli("format", "test", own, text=b'{"t":"signal","b":"x"}').stdout, "an own type")
    expect("no format" in send("--json", "/dev/null", "--format", "nothing", code=2), "an unknown format")


def price_at(member):
    body = json.dumps({"s": "A", "n": time.time_ns(), "t": int(time.time() * 1000), "p": 1234})
    return str(stored(body, path="/ingest?format=feed", at=member)["price"])


def test_kept():
    """a format comes back from a checkpoint, from a backup, and from the base of a pruned log"""
    node.cli("format", "set", "feed", write("feed.yaml", FEED % "0.1"))
    index = node.status().commit_index
    send("--generate", "5000", "--size", "600")
    wait_until(lambda: node.status().checkpoint_index > index, "there is a checkpoint")
    node.kill()
    node.start()
    expect_equal(price_at(node), "123.4", "after a crash")
    node.cli("log", "prune", "--before", str(node.status().commit_index), "--yes")
    wait_until(lambda: os.path.exists(os.path.join(node.data, "log", "base")), "the log has a base")
    backup, copy = os.path.join(WORK, "backup"), Node("copy", http__listen=listen())
    node.cli("backup", backup)
    node.stop()
    for name in os.listdir(os.path.join(node.data, "checkpoint")):
        os.remove(os.path.join(node.data, "checkpoint", name))
    node.start()
    expect_equal(price_at(node), "123.4", "after the log's beginning was removed")
    node.cli("restore", "--from", backup, "--to", copy.data)
    copy.launch()
    wait_until(lambda: copy.cli("status", code=None).returncode != 3, "the copy answers")
    if copy.status().role != "leader":
        copy.cli("cluster", "init", "--from", copy.data)
    expect_equal(price_at(copy), "123.4", "in a restored copy")
    copy.stop()


def test_cluster():
    """a format that is set on a follower is used by all nodes, changes without a restart, and outlives the leader"""
    cluster = Cluster("formats", tls=False)
    for m in cluster:
        m.configure({**m.keys, "http.listen": listen()})
    cluster.start()
    cluster.init()
    cluster.healthy()
    follower = next(m for m in cluster if m is not cluster.leader())
    for unit, price in (("0.01", "12.34"), ("1e-3", "1.234")):
        follower.insist("format", "set", "feed", write("feed.yaml", FEED % unit), also=("does not answer",))
        cluster.together()
        expect_equal(price_at(cluster.leader()), price, "on the leader")
        expect_equal([m.cli("format", "show", "feed").stdout.decode() for m in cluster], [FEED % unit] * 3,
                     "on all nodes")
    cluster.leader().kill()
    expect_equal(price_at(cluster.leader()), "1.234", "on the next leader")
    cluster.leader().insist("format", "delete", "feed")
    cluster.together()
    for m in cluster.running():
        post("{}", path="/ingest?format=feed", at=m, status=400)
        m.cli("format", "show", "feed", code=1)
    cluster.stop()
    expect(b"format delete feed" in follower.cli("log", "audit", follower.data).stdout, "the audit lacks the change")


def test_large_objects():
    """a refusal names the limit and its setting, and `sluice send` takes all that the setting allows"""
    large = Node("large", http__listen=listen(), http__format="open")
    large.start()
    lines = ['{"type":"blob","b":"%s"}' % ("x" * n) for n in (30000, 10, 59000, 59000)]
    words = "event 2 has 30\\d+ bytes, and the setting event.bytes_max allows 16384"
    expect(re.fullmatch(words, post(lines[1] + lines[0], status=422, at=large)["message"]), "the answer")
    expect("event.bytes_max allows 16384" in large.ledger()["refusals"][0]["message"], "the ledger")
    options = ("--json", write("large.jsonl", "\n".join(lines)), "--format", "open")
    said = large.cli("send", "--address", "127.0.0.1:%d" % large.port, *options, code=1).stdout.decode()
    expect("event.bytes_max" in said, said)
    large.cli("config", "set", "event.bytes_max", "60000")
    expect("message" not in post(lines[0], at=large), "no message")
    expect_equal(send(*options, at=large)["accepted"], 4, "by a mapping")
    strict = ['{"type":"trade","source":"s","id":"%d","timestamp":%d,"price":1,"extra":%s}' % (i, time.time_ns(), line)
              for i, line in enumerate(lines)]
    expect_equal(send("--json", write("large.jsonl", "\n".join(strict)), at=large)["accepted"], 4, "in the strict form")


def test_events_without_prices_change_no_score():
    def scores(symbol, between):
        bodies = []
        for price, size in [(100 + i % 2, 5) for i in range(60)] + [(105, 12), (100, 5)]:
            bodies.append({"type": "trade", "symbol": symbol, "price": price, "size": size})
            bodies += [{"type": kind, "symbol": symbol, "size": 10 ** 6} for kind in between]
        post(json.dumps(bodies))
        events = curl(node, "/events?order=log&limit=1000&symbol=" + symbol)["events"]
        expect(not any(e.get("risk") for e in events if "price" not in e), "no score without a price")
        return [e.get("risk") for e in events if "price" in e]
    alone = scores("ALONE", [])
    expect(alone[-2] > 0, "the jump has a score", alone)
    expect_equal(scores("AMONG", ["trade", "quote", "orderbook", "ping"]), alone, "scores")


def test_computed_numbers():
    """numbers as programs print them are rounded to fit, and `sluice send` says when prices are left out"""
    bodies = ['{"type":"trade","symbol":"CALC","price":61837.63,"volume":%r}' % (100 / (61837.63 + i))
              for i in range(50)]
    post("\n".join(bodies))
    volume = curl(node, "/bars?length=1d&symbol=CALC")["bars"][0]["volume"]
    expect(abs(volume - sum(exact(b)["volume"] for b in bodies)) < decimal.Decimal("1e-16"), volume)
    said = node.cli("send", "--address", "127.0.0.1:%d" % node.port, "--format", "open", "--json", "-",
                    text=b'{"type":"trade","price":"n/a"}\n' * 2).stderr.decode()
    expect_equal(said.count("line 1: stored without its prices and sizes: price:"), 1, said)


def test_urls_of_a_gateway():
    """with http.format, a stage before the path and parameters for others do no harm, but typos are refused"""
    for path in ("/prod/ingest", "/ingest/", "/ingest?client=a&v=2"):
        post(BODIES[0], path=path)
    post(BODIES[0], path="/ingest?durabilty=region", status=400)
    post(BODIES[0], path="/reingest", status=404)
    gateway = Node("gateway", http__listen=listen(), http__format="open", http__cors__origins='["*"]')
    strict = Node("strict", http__listen=listen(), http__cors__origins='["*"]')
    for at in (gateway, strict):
        at.start()
        head = subprocess.run(["curl", "-si", "-XOPTIONS", "-HOrigin: https://page.example",
                               "-HAccess-Control-Request-Method: POST", "http://%s/ingest" % at.keys["http.listen"]],
                              capture_output=True, text=True, check=True).stdout
        expect_equal("X-Api-Key" in head, at is gateway, head)
    post(BODIES[0], path="/prod/ingest?format=open", at=strict, status=404)
    post(BODIES[0], path="/ingest?format=open&client=a", at=strict, status=400)


def test_the_detail_has_the_time_of_arrival():
    body = '{"timestamp":null,"type":"stamped","n":{"timestamp":1},"ingestion\\u0049d":"mine"}'
    answer = post(body)
    place, ident = answer["events"][0]["ingestionId"], answer["eventId"]
    where = {"detail": {"ingestionId": [ident], "timestamp": [{"suffix": "Z"}]}}
    line = node.cli("query", "--shape", "envelope", "--where", json.dumps(where)).stdout.decode()
    arrival = curl(node, "/events/" + place)["receiveTime"][:23] + "Z"
    expect(line.endswith('"detail":{"type":"stamped","n":{"timestamp":1},"timestamp":"%s","ingestionId":"%s"}}\n'
                         % (arrival, ident)), line)
    expect_equal(node.cli("query", "--shape", "original", "--type", "stamped").stdout.decode(), body + "\n", "its own")


def test_unknown_types_before_their_events():
    def set_rule(at, kind, code=0):
        rule = {"pattern": {"type": [kind]}, "target": {"webhook": "http://127.0.0.1:%d/" % free_port()}}
        done = at.cli("rule", "set", kind, "--file", "-", text=json.dumps(rule).encode(), code=code)
        return (done.stdout + done.stderr).decode()
    with Node("expecting", http__listen=listen(), http__format="open") as expecting:
        expecting.cli("query", "--type", "heartbeat")
        expecting.cli("tail", "--no-follow", "--type", "heartbeat")
        expect_equal(curl(expecting, "/events?type=heartbeat")["events"], [], "over HTTP")
        expect('did you mean "trade"' in set_rule(expecting, "trades"), "a near name has a note")
    with Node("unaware") as unaware:
        expect("unknown types" in set_rule(unaware, "heartbeat"), "a note")
        set_rule(unaware, "trades", code=4)
