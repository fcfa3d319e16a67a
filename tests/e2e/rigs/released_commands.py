"""released_commands.py - runs a script of `sluice` commands, and compares what it prints with an earlier release.

A script has an exit code and the arguments in each line; `0|1` allows both. A line that begins with `until` is repeated
until it has its exit code, and `kill` and `start` take the numbers of nodes. `spilled NODE` waits until that node has a
spill, and `join NAME` gives that consumer group a member. `>` saves the output in a file. Words with @ stand for what
differs from run to run: see words_of(). Of the events that `tail` has shown, @id and @quote are the places of the first
and the last quote, and @last is that of the last one with the source `script`.

Of JSON output the shape is taken: the names of all members, and whether they are text, numbers, truth values, lists or
objects. Of CSV the columns are taken. A later release may add members and further columns, and take away none.
"""
import contextlib
import json
import os
import pathlib
import shlex
import tempfile

from kept_node import acknowledge, joined
from sluice_cluster import Cluster
from sluice_node import WORK, Node, free_port, wait_until

EVENTS = ('{"type":"TRADE","id":"trade-1","symbol":"AAPL","trade":{"price":187.50,"size":"100","venue":"XNAS"}}\n'
          '{"type":"QUOTE","id":"quote-1","symbol":"AAPL",'
          '"quote":{"bidPrice":"18749","askPrice":"18751","priceScale":2}}\n'
          '{"type":"TRADE","id":"not-sent","symbol":"AAPL","trade":{"price":1,"size":1}}\n')
TABLE = ('type,source,id,symbol,price,size,venue,attributes.note\n'
         'trade,script,csv-1,AAPL,187.5,100,XNAS,"two, words"\n'
         'trade,script,csv-2,AAPL,187,5,,\n')
FIRM = ('syntax = "proto3"; package firm; message Fee { double amount = 1; }\n'
        'message Execution { string account = 1; int64 qty = 4; Fee fee = 5; }\n')
FILES = {"events.jsonl": EVENTS, "bad.jsonl": "this is no event\n", "events.csv": TABLE,
         "ticks.csv": "Nr;Zeit;Kurs;Menge;Makler\n1;09:30:00.250;187,50;100;A\n2;09:30:01;187,75;5;B\n",
         "days.csv": "timestamp,symbol,price,size,remark\n13/02/2024 10:00:00,SAP,1875000,100,none\n",
         "pattern.json": '{"symbol": ["AAPL"]}', "event.json": '{"symbol": "AAPL", "price": 187.5}',
         "mapping.yaml": "fields: {type: kind, source: {value: mapped}, id: n, symbol: s, price: p}",
         "feed.json": '{"kind": "trade", "n": 1, "s": "A", "p": 1.50, "desk": "x"}',
         "machine.json": '{"StartAt": "A", "States": {"A": {"Type": "Pass", "End": true}}}',
         "bars.csv": '2024-03-01,1,3,1,2,"1,200"\n',
         "swiss.csv": "time,price,size\n2024-03-01T10:00:00Z,1'234.50,100\n",
         "lists.json": '{"trades": [{"symbol": "L", "price": 1, "size": 2}], "others": [{"a": 1}]}',
         "firm.proto": FIRM, "firm-2.proto": FIRM.replace("= 5;", "= 5; string desk = 6;"),
         "firm-3.proto": FIRM.replace("int64", "double"), "watch.txt": "AAPL\nAA~\n",
         "executions.jsonl": '{"type": "execution", "source": "oms", "id": "E-1", "symbol": "OWN", '
                             '"bodyBase64": "CgNBLTEgrAIqCQkAAAAAAADgPw=="}\n',
         "orders.csv": "time,symbol,price,size,Status\n2024-03-01T10:00:00Z,SAP,187.5,5,Filled\n"
                       "2024-03-01T10:00:01Z,SAP,187.5,7,Cancelled\n",
         "minutes.csv": "time,open,high,low,close,volume\n2024-03-01T10:01:00Z,1,3,1,2,7\n",
         "other.json": '{"symbol": "MSFT"}',
         "feeds.yaml": "metrics: 7490\nfeeds:\n- {from: kraken, symbols: [BTC/USD], silence: 5m}\n",
         "prod.yaml": "name: prod\nregions:\n  amsterdam:\n"
                      + "".join("    %d: {host: ams%d.example.org, zone: z%d}\n" % (n, n, n) for n in (1, 2, 3))
                      + "producers: {feed-a: {sources: [feed-a]}}\nreaders: [dashboards]\n",
         "rules.yaml": "rules:\n- name: filed\n  pattern: {source: [none]}\n  target: {file: filed.jsonl}\n"}
OPTIONAL = {"risk"}  # a score that is not known is left out


def scripted_node(name, folder=""):
    """A running node with what scripts and requests expect to find, and the keys in a release's folder."""
    out = os.path.join(WORK, name, "out")
    os.makedirs(os.path.join(out, "lost.jsonl"))  # no file can be written there
    node = Node(name, http__listen="127.0.0.1:%d" % free_port(), http__cors__origins='["https://charts.example.org"]',
                rules__files_dir=out, log__segment_bytes="1MiB", dedupe__memory_bytes_max="16MiB")
    if folder and os.path.exists(keys := os.path.join(folder, "keys.json")):
        for store in "bucket", "warehouse":
            os.mkdir(os.path.join(WORK, name, store))
        with open(keys, encoding="utf-8") as f:
            node.configure({**node.keys, **json.loads(f.read().replace("@dir", os.path.join(WORK, name)))})
    node.start()
    node.cli("config", "set", "retention.days", "365")  # the recorded statuses say what expires next
    node.cli("config", "set", "type.imbalance", "64")
    return node


def with_readers(node):
    """Gives it a named subscription, a rule and an alarm, which have metrics of their own."""
    acknowledge(node, "reader")
    node.cli("rule", "set", "watched", "--pattern", '{"source": ["web"]}', "--target", "file:watched.jsonl")
    node.cli("rule", "set", "slow", "--alarm", "latency > 5s in 5m, 3 times", "--target", "file:alarms.jsonl")
    return node


def with_trades_in_session(node):
    """The scripts send their trades with the time of the test, at which the market may be closed."""
    path = os.path.join(tempfile.mkdtemp(dir=WORK), "trades.csv")
    with open(path, "w", encoding="utf-8") as f:
        f.write("time,source,symbol,price,size,venue,note\n2024-03-05T15:00:00Z,script,AAPL,170,1,XNAS,a\n"
                "2024-03-05T15:00:00Z,web,MSFT,400,1,XNAS,b\n")
    node.cli("send", path, "--address", "127.0.0.1:%d" % node.port)


def scripted_cluster(name):
    """Seven nodes that wait for `cluster init`."""
    cluster = Cluster(name, 7, second_region=4)
    cluster[1].configure({**cluster[1].keys, "admin.listen": "127.0.0.1:%d" % free_port()})
    cluster.start()
    return cluster


def columns(text):
    return {"columns": {str(n): name for n, name in enumerate(text.splitlines()[0].split(","))}}


def shape(value):
    if isinstance(value, dict):
        return {k: shape(v) for k, v in value.items() if k not in OPTIONAL}
    if isinstance(value, list):
        merged = []
        for v in value:
            merged = [merge(merged[0], shape(v))] if merged else [shape(v)]
        return merged
    return {bool: "truth value", int: "number", float: "number", str: "text", type(None): "null"}[type(value)]


def merge(a, b):
    if isinstance(a, dict) and isinstance(b, dict):
        return {k: merge(a[k], b[k]) if k in a and k in b else a.get(k, b.get(k)) for k in {**a, **b}}
    if isinstance(a, list) and isinstance(b, list):
        return [merge(a[0], b[0])] if a and b else a or b
    return b if a == "null" else a


def lacks(old, new, at=""):
    """What a program that reads the old shape would miss in the new one."""
    if old == "null" or new == "null" or old == []:
        return []
    if isinstance(old, dict) and isinstance(new, dict):
        return [miss for k in old
                for miss in (lacks(old[k], new[k], at + "." + k) if k in new else [at + "." + k + " is gone"])]
    if isinstance(old, list) and isinstance(new, list):
        return lacks(old[0], new[0], at + "[]") if new else [] if at else ["nothing is printed"]
    return [] if old == new else ["%s was %s and is %s" % (at, old, new)]


def lines_of(script):
    with open(script, encoding="utf-8") as f:
        return [line.strip() for line in f if line.strip() and not line.startswith("#")]


def words_of(node, cluster):
    """The values of the words with @. @dir is a new directory with the files that scripts read."""
    scratch = tempfile.mkdtemp(dir=WORK)
    for name, text in {**FILES, "sluiced.yaml": node.cli("config", "show", "--sample").stdout.decode()}.items():
        with open(os.path.join(scratch, name), "w", encoding="utf-8") as f:
            f.write(text)
    words = {"@data": node.data, "@port": str(node.port), "@dir": scratch, "@socket": node.socket,
             "@config": node.config, "@bucket": node.keys.get("archive.url", "")}
    words.update({"@" + k: node.keys.get(k + ".listen", "").rpartition(":")[2] for k in ("http", "admin")})
    if cluster:
        words.update({"@place%d" % m.number: m.place for m in cluster})
        files = cluster.pki.client("admin", "script")
        words.update({"@" + k: path for k, path in files.items()})
        profile = {**files, "nodes": [{"id": 1, "name": "first", "region": 1, "admin": node.keys["admin.listen"]}]}
        pathlib.Path(scratch, "profile.yaml").write_text(json.dumps(profile), encoding="utf-8")
    return words


def values_in(text):
    """One JSON value, or one in each line."""
    if text.startswith("{") and text.count("}\n{"):
        return [json.loads(row) for row in text.splitlines()]
    return [json.loads(text)] if text.strip() else []


def run(node, lines, cluster=None):
    """Returns a list of (line, is the exit code right, exit code, shape of the output or None, words on stderr)."""
    done, words, members = [], words_of(node, cluster), contextlib.ExitStack()
    for line in lines:
        wanted, rest = line.removeprefix("until ").split(" ", 1)
        if wanted in ("kill", "start"):
            for number in rest.split():
                getattr(cluster[int(number)], "kill" if wanted == "kill" else "launch")()
            continue
        if wanted == "spilled":
            wait_until(lambda: cluster[int(rest)].json("status", code=None).get("spill", {}).get("events"), line)
            continue
        if wanted == "join":
            members.enter_context(joined(node, rest))
            continue
        for name, value in words.items():
            rest = rest.replace(name, value)
        args, codes = shlex.split(rest), [int(code) for code in wanted.split("|")]
        if line.startswith("until "):
            wait_until(lambda: node.cli(*args, code=None).returncode in codes, line)
            if args[:2] == ["archive", "list"]:  # it also lists a pack that is not verified yet
                wait_until(lambda: node.status().archive.safe_index >= int(args[2]), "that pack is verified")
            continue
        if args == ["status", "--json"] and "archive.url" in node.keys:  # a fast script precedes the job's first plan
            wait_until(lambda: node.status().retention.next_ns, "retention knows what it will remove next")
        saved = args.pop() if args[-2:-1] == [">"] and args.pop(-2) else None
        out = node.cli(*args, code=None)
        if saved:
            pathlib.Path(saved).write_bytes(out.stdout)
        text, form = out.stdout.decode(errors="replace"), None
        if out.returncode in codes and line.endswith(("--format csv", "--csv")):
            form = columns(text)
        elif out.returncode in codes and line.endswith(("--json", "--json-summary")):
            form = shape(values_in(text))
            if line.startswith("0 tail"):
                quotes = [v for v in values_in(text) if v["type"] == "QUOTE"]
                words["@id"], words["@quote"] = (quotes[n]["enrichment"]["ingestionId"] for n in (0, -1))
                own = [v for v in values_in(text) if v["source"] == "script"]
                words["@last"] = own[-1]["enrichment"]["ingestionId"]
        done.append((line, out.returncode in codes, out.returncode, form, out.stderr.decode(errors="replace")))
    members.close()
    return done
