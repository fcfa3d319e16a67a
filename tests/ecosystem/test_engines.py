"""test_engines.py - query engines read one table, which six nodes wrote to MinIO while their leader was killed and
their region failed over. Each runs its lines of docs/read/engines.md, and has to get the model's counts and sums."""
import http.server
import json
import os
import pathlib
import random
import re
import subprocess
import threading
import time
from decimal import Decimal

import boto3
import botocore.config
import botocore.exceptions
import pytest

import programs
from archive_rig import in_store
from pages import blocks, section
from sluice_cluster import Cluster
from sluice_node import (SEED, WAIT_S, WORK, Node, Stream, client_frame, ev, expect, expect_equal, free_port,
                         wait_until, wire)
from table_model import DAY_NS, FILTERS, FIRST_DAY, condition, measure, selected, sql
from token_issuer import AUDIENCE, ISSUER, Key, key_set
from trino_server import trino

KEY, SECRET, REGION = "sluice-test", "not-a-secret", "us-east-1"
STORE, CATALOG = "127.0.0.1:%d" % free_port(), "127.0.0.1:%d" % free_port()
DECOY = "127.0.0.1", free_port()
# The first three are the page's. The others keep an engine that ignores the page's endpoint from asking Amazon.
ENV = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": REGION, "HOME": WORK,
       "PATH": os.environ["PATH"], "AWS_ENDPOINT_URL": "http://%s:%d" % DECOY, "AWS_EC2_METADATA_DISABLED": "true"}
IBM_TRADES = [("type", "=", "trade"), ("symbol", "=", "IBM")]
SECTIONS = {"pyiceberg": ["pyiceberg"], "pyarrow": ["pyiceberg"], "pandas": ["pandas"],
            "polars": ["pyiceberg", "Polars"], "duckdb": ["pyiceberg", "DuckDB"]}
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
issuer, dice = Key("engines"), random.Random(SEED)
model: dict[str, list] = {"events": [], "asia": []}


def lines_of(title, language, nth=0):
    """A block of the page, with this test's addresses and secrets."""
    text = blocks(section("docs/read/engines.md", title), language)[nth]
    for word, ours in (("node1:7480", CATALOG), ("store:9000", STORE), ("KEY", KEY), ("SECRET", SECRET),
                       ("TOKEN", issuer.token(role="reader", seconds=3600))):
        text = text.replace(word, ours)
    return text


def event_at(time_ns):
    """Returns an event's bytes and its row."""
    def decimal(units, scale):
        return Decimal(units).scaleb(-scale)

    kind = dice.choice(("trade", "trade", "quote", "orderbook", "bar"))
    e = ev.Event(type=ev.EventType.Value(kind.upper()), source="feed", id=b"%x" % dice.getrandbits(80),
                 symbol=dice.choice(("AAPL", "BTC-USD", "IBM", "MSFT", "ÖMV")), timestamp_ns=time_ns)
    for name in dice.sample(("desk", "account", "strategy"), dice.randrange(4)):
        e.attributes[name] = "désk %d" % dice.randrange(3)
    row = {"id": e.id, "type": kind, "symbol": e.symbol, "time_ns": time_ns, "attributes": dict(e.attributes),
           "price": None, "bid_price": None, "bids": None, "asks": None}
    price, scale = dice.randrange(1000, 10**7), dice.choice((2, 4, 9))
    price, size = price * dice.choice((1, 1, -1)), dice.randrange(1, 999)
    if kind == "trade":
        e.trade.MergeFrom(ev.Trade(price=price, price_scale=scale, size=dice.randrange(1, 10**6), size_scale=3))
        row.update(price=decimal(price, scale), size=decimal(e.trade.size, 3))
    elif kind == "quote":
        e.quote.MergeFrom(ev.Quote(bid_price=price, ask_price=price + 1, price_scale=scale, bid_size=size,
                                   ask_size=size + 1))
        row.update(bid_price=decimal(price, scale), ask_price=decimal(price + 1, scale), bid_size=Decimal(size),
                   ask_size=Decimal(size + 1))
    elif kind == "bar":
        prices = {"open": price, "high": price + 2, "low": price - 2, "close": price + 1, "vwap": price - 1}
        e.bar.MergeFrom(ev.Bar(**prices, volume=size, price_scale=scale, length_ns=10**9))
        row.update({name: decimal(units, scale) for name, units in prices.items()}, volume=Decimal(size))
    else:
        e.orderbook.price_scale, e.orderbook.is_snapshot = scale, True
        for side, step in (("bids", -1), ("asks", 1)):
            levels = getattr(e.orderbook, side)
            levels.extend(ev.Level(price=price + step * (i + 1), size=dice.randrange(1, 999), orders=i)
                          for i in range(dice.randrange(side == "bids", 6)))
            row[side] = [{"price": decimal(level.price, scale), "size": level.size} for level in levels]
    return e.SerializeToString(), row


def live(n=400):
    """Every tenth is up to two days late."""
    return [event_at(time.time_ns() - (dice.randrange(2 * DAY_NS) if i % 10 == 0 else 0)) for i in range(n)]


def history(n=400):
    """Three days in no order, with both sides of a midnight."""
    times = [FIRST_DAY * DAY_NS + dice.randrange(3 * DAY_NS) for _ in range(n)]
    return [event_at(t) for t in times + [(FIRST_DAY + 1) * DAY_NS - 1, (FIRST_DAY + 1) * DAY_NS]]


def send(node, events, table=None, **hello):
    """Until they have a receipt. They enter the model of `table`."""
    def is_stored():
        with Stream(node.port, hello=False) as s:
            s.send(client_frame(1, wire.Hello(protocol=1, producer="engines", **hello).SerializeToString()))
            return s.next().HasField("welcome") and s.batch([raw for raw, _ in events]).refused == 0
    wait_until(is_stored, "the events are stored")
    if table:
        model[table] += [row for _, row in events]


def caught_up(node):
    node.insist("table", "status", "--wait")


def start(nodes):
    for node in nodes:
        node.launch()
    for node in nodes:
        wait_until(node.answers, "node %d answers" % node.number)


def write_through_faults(cluster):
    cluster.start()
    cluster.init()
    cluster.leader().insist("config", "set", "skew.past_ms", str(3 * DAY_NS // 10**6))
    send(cluster.leader(), history(), "events", history=True)
    caught_up(cluster.leader())
    for _ in range(2):
        leader, repeated = cluster.leader(), live()
        send(leader, repeated, "events")
        leader.kill()
        send(cluster.leader(), repeated)
        send(cluster.leader(), live(), "events")
        caught_up(cluster.leader())
        start([leader])
    cluster.together()
    one, two = [cluster[n] for n in (1, 2, 3)], [cluster[n] for n in (4, 5, 6)]
    for node in two:
        node.kill()
    send(cluster.leader(), live(200) + history(200), history=True)  # the failover takes these back
    caught_up(cluster.leader())
    for node in one:
        node.kill()
        node.process = None
    start(two)
    two[0].insist("cluster", "failover", "--to", "2", "--yes")
    send(cluster.leader(), live(), "events")
    send(cluster.leader(), history(), "events", history=True)
    caught_up(cluster.leader())


def has_compacted_history(store):
    """So that the engines also get manifests with deleted entries."""
    def read(name):
        return store.get_object(Bucket="lake", Key="ticks/events/metadata/" + name)["Body"].read().decode()

    snapshots = json.loads(read("v%s.metadata.json" % read("version-hint.text")))["snapshots"]
    return any(s["summary"]["operation"] == "replace" for s in snapshots)


@pytest.fixture(scope="module", autouse=True)
def lake():
    """Leaves MinIO running, and the node of a second cluster, whose catalog asks for tokens."""
    store = boto3.client("s3", REGION, endpoint_url="http://" + STORE, aws_access_key_id=KEY,
                         aws_secret_access_key=SECRET,
                         config=botocore.config.Config(proxies={}, retries={"max_attempts": 0}))
    settings = {**in_store("http://" + STORE, REGION, KEY, SECRET, "s3://lake/packs"), "table__url": "s3://lake/ticks",
                "table__delay_s_max": 1, "table__compact_after_s": 1}
    keys = pathlib.Path(WORK, "keys.json")
    keys.write_text(key_set(issuer), encoding="utf-8")

    def has_bucket():
        try:
            return store.create_bucket(Bucket="lake")
        except (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError):
            return None

    with subprocess.Popen([programs.minio(), "server", "--quiet", "--address", STORE, os.path.join(WORK, "minio")],
                          env={**ENV, "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off",
                               "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off"}) as minio:
        try:
            wait_until(has_bucket, "MinIO answers")
            store.put_bucket_versioning(Bucket="lake", VersioningConfiguration={"Status": "Enabled"})
            cluster = Cluster("six", 6, tls=False, second_region=4, **settings)
            write_through_faults(cluster)
            wait_until(lambda: has_compacted_history(store), "a day is compacted")
            cluster.stop()
            with Node("asia", **{**settings, "archive__url": "s3://lake/packs-asia"}, table__name="asia",
                      http__listen=CATALOG, auth__jwt__keys=str(keys), auth__jwt__issuer='"%s"' % ISSUER,
                      auth__jwt__audiences="[%s]" % AUDIENCE) as asia:
                for _ in range(3):
                    send(asia, [event_at(time.time_ns()) for _ in range(99)], "asia", token=issuer.token().encode())
                    caught_up(asia)
                pathlib.Path(WORK, ".pyiceberg.yaml").write_text(lines_of("pyiceberg", "yaml"), encoding="utf-8")
                yield store, asia
        finally:
            minio.kill()


@pytest.fixture(autouse=True)
def default_endpoint():
    """Stands where Amazon would, and must get no request."""
    class Decoy(http.server.BaseHTTPRequestHandler):
        def log_request(self, *_):
            strays.append(self.requestline)

        def do_GET(self):
            self.send_error(404)

        do_HEAD = do_GET
    strays = []
    with http.server.ThreadingHTTPServer(DECOY, Decoy) as decoy:
        threading.Thread(target=decoy.serve_forever, args=(0.02,)).start()
        yield
        decoy.shutdown()
    expect_equal(strays, [], "the requests that did not go to the page's endpoint")


def run(command, text, **env):
    done = subprocess.run(command, input=text, env={**ENV, **env}, cwd=WORK, capture_output=True, text=True,
                          timeout=5 * WAIT_S, check=False)
    expect_equal(done.returncode, 0, "the exit code, after " + done.stderr[-3000:])
    return json.loads(done.stdout)


def in_python(engine, *titles):
    return run([programs.python(), "-B", os.path.join(os.path.dirname(__file__), "python_engines.py"), engine],
               "".join(lines_of(title, "python") for title in titles))


def clickhouse_table():
    return re.findall(r"icebergS3\(.*\)", lines_of("ClickHouse", "sql"))[0]


def in_clickhouse(**queries):
    """The one row of each, or an empty one."""
    return run(["node", "-e", """
        const queries = Object.entries(JSON.parse(require("fs").readFileSync(0, "utf8")));
        const ask = (sql) => JSON.parse(require("chdb").query(sql, "JSONCompactEachRow") || "[]");
        console.log(JSON.stringify(Object.fromEntries(queries.map(([name, sql]) => [name, ask(sql)]))));"""],
               json.dumps(queries), NODE_PATH=programs.chdb())


def expect_model(answers):
    expect_equal(int(answers["page"]), len(selected(model["events"], IBM_TRADES)), "the trades of the page's lines")
    for name, terms in FILTERS.items():
        wanted = measure(selected(model["events"], terms))
        expect(wanted[0] > 0 and (name != "all" or all(wanted)), "the question", name, "is empty")
        expect(isinstance(answers[name], list), answers[name])
        expect_equal([Decimal(x) for x in answers[name]], wanted, "the answer to " + name)


@pytest.mark.parametrize("engine", SECTIONS)
def test_python(engine):
    """each of the engines that run in Python"""
    expect_model(in_python(engine, *SECTIONS[engine]))


def test_metadata():
    """engines skip files by day, type and bounds; the catalog lists both clusters' tables, and takes no change"""
    seen = in_python("metadata", "pyiceberg")
    for name in ("all", "day", "type", "together", "last nanosecond"):
        partitions = {(row["time_ns"] // DAY_NS, row["type"]) for row in selected(model["events"], FILTERS[name])}
        expect_equal({tuple(p) for p in seen["partitions"][name]}, partitions, "the partitions for " + name)
    expect_equal(seen["partitions"]["no such symbol"], [], "the partitions of a symbol that is below all bounds")
    expect_equal(seen["tables"], [["sluice", "asia"], ["sluice", "events"]], "the tables")
    expect_equal(seen["exists"], [True, False], "whether asia and africa exist")
    expect(re.search("read-only|does not support", seen["refusal"]), seen["refusal"])


def test_spark_has_no_cache():
    """Spark is not run here, so this only keeps the line without which its counts stand still"""
    expect(re.search(r"lake.cache-enabled +false", lines_of("Spark", "properties")), "the catalog has a cache")


def test_clickhouse():
    """ClickHouse finds the table by its folder"""
    page = lines_of("ClickHouse", "sql")
    columns = sql("arraySum(level -> level.{field}, {side})", "attributes['desk']")
    queries = {name: "select %s from %s where %s" % (columns, clickhouse_table(),
                                                     condition(terms, "toDateTime64('%Y-%m-%d %H:%M:%S', 6, 'UTC')"))
               for name, terms in FILTERS.items()}
    answers = in_clickhouse(page=page, whole="select countIf(not ignore(*)) from " + clickhouse_table(), **queries)
    expect_equal(answers["whole"], [len(model["events"])], "the rows with all their columns")
    expect_model({**answers, "page": answers["page"][0]})


def test_trino():
    """Trino browses the catalog, and asks two clusters' tables in one query"""
    columns = sql("reduce({side}, cast(0 as decimal(38, 9)), (s, level) -> s + level.{field}, s -> s)",
                  "element_at(attributes, 'desk')")
    with trino(lines_of("Trino", "properties"), ENV, "select max(id) from lake.sluice.asia") as ask:
        def row_of(query):
            rows = ask(query)
            expect(isinstance(rows, list), query, rows)
            return rows[0]

        expect_equal(ask("show tables from lake.sluice"), [["asia"], ["events"]], "the tables")
        expect_model({"page": row_of(lines_of("Trino", "sql"))[0], **{
            name: row_of("select %s from lake.sluice.events where %s" % (
                columns, condition(terms, "timestamp '%Y-%m-%d %H:%M:%S UTC'"))) for name, terms in FILTERS.items()}})
        quotes = selected(model["events"] + model["asia"], [("type", "=", "quote")])
        expect(quotes, "the model has quotes")
        expect_equal(ask(lines_of("Several clusters", "sql")),
                     [[symbol, sum(row["symbol"] == symbol for row in quotes)]
                      for symbol in sorted({row["symbol"] for row in quotes})], "the quotes of both clusters")
        expect_equal(row_of('select sum(record_count) from lake.sluice."events$files"'), [len(model["events"])], "rows")
        expect_equal(len(ask("select * from lake.sluice.events")), len(model["events"]), "rows with all their columns")
        expect("read-only" in str(ask("create schema lake.mine")), "a write is refused")


def test_another_writer(lake):
    """a row that ClickHouse inserts stops the node's writer, and a rebuild takes it out"""
    store, asia = lake
    table = clickhouse_table().replace("/events", "/asia")
    hints = store.list_object_versions(Bucket="lake", Prefix="ticks/asia/metadata/version-hint")["Versions"]
    expect(len(hints) <= 2, "old hints stay in a bucket with versions:", len(hints))
    in_clickhouse(insert="insert into table function %s (time, type) settings allow_insert_into_iceberg = 1 "
                         "values (now(), 'trade')" % table)
    wait_until(lambda: b"another program has" in asia.cli("table", "status", code=None).stdout, "the node objects")
    asia.cli("table", "rebuild")
    expect_equal(in_clickhouse(rows="select count(*) from " + table)["rows"], [len(model["asia"])], "rows")
