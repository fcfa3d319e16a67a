"""product_rig.py - a node with every feature switched on, beside the model of product_model.py.

Each operation changes both, and prints a line, so that a failure's output has the history that has led to it. From the
node, the model learns only the number of each withdrawal, and each event's place in the log, which is in its receipt.
"""
import json
import os
import pathlib
import random
import time
from collections.abc import Callable
from typing import Any

import parquet_reader
import table_rig
from archive_rig import freed, in_store, state
from bar_model import DAY
from job_rig import reached
from product_answers import Judge, Way, ask, fetch_event, from_columns, read, words_of
from product_draws import COLUMNS, PATTERNS, TICK_COLUMNS, TYPE_NUMBERS, TYPES, Draws
from product_model import MATCHED, MINUTE, Model, Place, Question, Row, Withdrawal, grouped, place_of, without_nulls
from s3_server import BUCKET, KEY, REGION, SECRET, S3Server
from sluice_node import (WORK, Attempt, Node, Stream, client_frame, expect, expect_equal, free_port, places, wait_until,
                         wire)

RULES: dict[str, dict[str, Any]] = {
    "large": {"type": ["trade"], "size": [{"numeric": [">", 500]}]},
    "buys": {"execution.account": ["ACC0", "ACC1"], "execution.side": ["BUY"]},
    "all-of-ibm": {"symbol": ["IBM"]}}
# With these keys, events stay in their tier until the test moves them. Only the table's writer keeps working.
CALM = {"log__segment_bytes": "4MiB", "log__segment_age_s_max": 3600, "log__pack_padded_after_s": 86400,
        "archive__delay_s_max": 3600, "archive__local_days": 30, "archive__remove_after_s": 3600, **table_rig.EAGER}


class Product:
    def __init__(self, seed: int, store: S3Server) -> None:
        self.luck, self.store = random.Random(seed), store
        self.draws, self.model, self.judge = Draws(self.luck), Model(), Judge()
        self.lives = 0  # a restore begins a new cluster, with other prefixes in the bucket
        self.delivered: dict[str, list[Row]] = {name: [] for name in RULES}  # what the targets must get, in all lives
        self.moments: list[tuple[int, Model, int]] = []  # of each backup: its index, the model, Execution's version
        self.rows: list[int] = []  # of each answer
        self.table_files: dict[str, Any] = {}  # by their paths; a file never changes
        self.keys_file = pathlib.Path(WORK, "keys")
        self.keys_file.touch(0o600)
        self.add_key()
        self.begun = time.monotonic()
        self.node = self.new_node()
        self.node.start()
        for name, number in TYPE_NUMBERS.items():
            self.node.set("type." + name, str(number))
        self.register_execution()
        self.toggle_schema("thing")
        self.prefer()
        for name, pattern in RULES.items():
            self.set_rule(name, pattern)

    def new_node(self) -> Node:
        self.lives += 1
        prefix = "s3://%s/life%d" % (BUCKET, self.lives)
        self.backup_dir = os.path.join(WORK, "backup%d" % self.lives)
        settings = {**in_store(self.store.endpoint, REGION, KEY, SECRET, prefix + "/log"), **CALM}
        return Node("life%d" % self.lives, **settings, encryption__keys_file=self.keys_file,
                    table__url=prefix + "/lake", table__clear_text="true", rules__files_dir=WORK,
                    http__listen="127.0.0.1:%d" % free_port())

    def say(self, *words: Any) -> None:
        print("%5.1f s " % (time.monotonic() - self.begun), *words)

    # --- events --------------------------------------------------------------------------------------------------

    def producer(self) -> Stream:
        stream = Stream(self.node.port, hello=False)
        stream.send(client_frame(1, wire.Hello(protocol=1, history=True).SerializeToString()))
        stream.next()
        return stream

    def outcomes(self, events: list[Row]) -> list[tuple[Place, Any]]:
        """Sends a batch, and returns each event's place with "new", "duplicate" or WITHDRAWN. Sends the events
        again that a node refuses while it looks for their ids in the bucket."""
        def is_decided() -> bool:
            left = [n for n in range(len(events)) if n not in decided]
            with self.producer() as stream:
                receipt = stream.batch([events[n]["raw"] for n in left])
            for position, (index, slot, how) in enumerate(places(receipt, len(left))):
                if how in ("new", "duplicate", wire.WITHDRAWN):
                    decided[left[position]] = (index, slot), how
            if len(decided) < len(events):
                reasons = {wire.Reason.Name(x.reason) for x in receipt.exceptions} - {"DUPLICATE", "WITHDRAWN"}
                may_wait = reasons == {"OVERLOADED"} and state(self.node).first_local_index > 1
                Attempt(self.node, "old ids are only in the bucket" if may_wait else None).has_failed(str(reasons))
            return len(decided) == len(events)

        decided: dict[int, tuple[Place, Any]] = {}
        wait_until(is_decided, "the events are stored")
        return [decided[n] for n in range(len(events))]

    def store_new(self, events: list[Row], allowed: set[str]) -> None:
        outcomes, epoch = self.outcomes(events), self.node.status().epoch
        expect_equal({how for _, how in outcomes} - allowed, set(), "the outcomes of new events")
        stored = sorted(({**event, "ingestion_id": "%d-%d-%d" % (epoch, *place)}
                         for event, (place, _) in zip(events, outcomes)), key=place_of)
        self.model.store(stored)
        for name, pattern in RULES.items():
            self.delivered[name] += self.model.deliveries(pattern, stored)

    def send(self, n: int) -> None:
        """In batches of several sizes."""
        self.say("send", n, "events, from e%d on" % (self.draws.made + 1))
        while n > 0:
            batch = self.draws.events(min(n, self.luck.choice([1, 10, 60, 200])))
            self.store_new(batch, {"new"})
            n -= len(batch)

    def resend(self) -> None:
        events = list({e["id"]: e for e in (self.draws.stored_event(self.model.log) for _ in range(12))}.values())
        self.say("send again:", *(event["id"] for event in events))
        for event, (at, how) in zip(events, self.outcomes(events)):
            expect_equal("withdrawn" if how == wire.WITHDRAWN else (how, at),
                         "withdrawn" if self.model.is_hidden(event) else ("duplicate", place_of(event)),
                         "the outcome of " + event["id"])

    # --- withdrawals, settings and schemas -----------------------------------------------------------------------

    def withdraw(self) -> None:
        """Hides a visible event and others like it. The rules must have delivered them, or their targets might or
        might not get them."""
        self.check_rules()
        d, r, visible = self.draws, self.luck, self.model.visible({})
        event, is_by_time = d.stored_event(visible), r.random() < 0.4
        scope = without_nulls({"source": [event["source"]], "symbol": d.maybe(0.4, [event["symbol"]]),
                               "type": d.maybe(0.4, sorted({event["type"], *d.some(TYPES)}))})
        if is_by_time:
            scope |= {"from": event["time"] - r.choice([0, MINUTE]), "to": event["time"] + r.choice([1, MINUTE, DAY])}
            ends = self.model.chosen(visible, scope)
        else:
            ends = sorted((event, d.stored_event(visible)), key=place_of)
        options = without_nulls({**scope, "source": None, "type": ",".join(scope.get("type", [])) or None})
        words = [event["source"], *(end["ingestion_id"] for end in ends if not is_by_time), *words_of(options)]
        number = self.node.json("withdraw", "add", *words, "--while-running", "--yes")["number"]
        self.say("withdrawal %d:" % number, *words)
        self.model.withdrawals[number] = Withdrawal(scope, place_of(ends[0])[0], place_of(ends[-1])[0])
        if r.random() < 0.3:
            self.node.cli("withdraw", "settle", str(number))

    def undo(self) -> None:
        if not self.model.withdrawals:
            self.withdraw()
        number = self.luck.choice(sorted(self.model.withdrawals))
        self.say("undo withdrawal", number)
        self.node.cli("withdraw", "undo", str(number), "--yes")
        del self.model.withdrawals[number]

    def set_preferred(self, sources: list[str]) -> None:
        self.say("prefer", *sources or ["no source"])
        self.node.set("trades.prefer", ",".join(sources))
        self.model.preferred = sources

    def prefer(self) -> None:
        self.set_preferred(self.model.preferred[::-1] or self.luck.sample(MATCHED, 2))

    def register_execution(self) -> None:
        version = self.draws.executions[self.draws.version]
        version.written.register(self.node)
        self.model.schemas["execution"], self.model.renamed = version.read["firm.Execution"], version.renamed

    def evolve(self) -> None:
        """Registers the next version of Execution. After the last one, it registers that again."""
        self.draws.version = min(self.draws.version + 1, len(self.draws.executions) - 1)
        self.say("version", self.draws.version, "of Execution")
        self.register_execution()

    def toggle_schema(self, kind: str = "order") -> None:
        """Gives a type its schema, or deletes it."""
        proto, message = self.draws.others[kind]
        self.say("delete" if kind in self.model.schemas else "set", "the schema of", kind)
        if self.model.schemas.pop(kind, None):
            self.node.cli("schema", "delete", kind, "--yes")
        else:
            proto.register(self.node, kind, message)
            self.model.schemas[kind] = proto[message]

    # --- restarts, tiers and backups -----------------------------------------------------------------------------

    def add_key(self) -> None:
        with self.keys_file.open("a") as f:
            f.write("key-%x %s\n" % (self.luck.getrandbits(32), self.luck.randbytes(32).hex()))

    def restart(self) -> None:
        self.say("restart, with a new key")
        self.node.stop()
        self.add_key()
        self.node.start()

    def kill_now(self) -> None:
        expect(self.node.runs(), "the node has ended by itself:\n" + self.node.stderr())
        self.node.kill()

    def kill(self) -> None:
        """While a batch is on its way, which the producer then sends again."""
        events = self.draws.events(20)
        self.say("kill, while", events[0]["id"], "to", events[-1]["id"], "are sent")
        with self.producer() as stream:
            stream.send_batch([event["raw"] for event in events])
            self.kill_now()
        self.node.start()
        self.store_new(events, {"new", "duplicate"})

    def tiers(self) -> set[str]:
        """Where the model's events are on the node, by the names of its files."""
        first_local, log = state(self.node).first_local_index, pathlib.Path(self.node.data, "log")
        segments = sorted(int(path.stem.split("-")[1], 16) for path in log.glob("0*.seg"))
        return {"open" if index >= segments[-1] else "sealed" if index >= segments[0] else
                "packed" if index >= first_local else "archived" for index, _ in map(place_of, self.model.log)}

    def seal(self) -> None:
        """Also uploads all records, but the node keeps them."""
        self.say("seal")
        reached(self.node, "archived")
        reached(self.node, "indexed")

    def run_with(self, keys: dict[str, Any], until: Callable[[], Any]) -> None:
        """Afterwards the node is calm again, and has nothing in its caches. The store lists only its new requests."""
        calm = self.node.keys
        self.seal()
        self.node.stop()
        self.node.configure({**calm, **keys})
        if self.luck.random() < 0.5:
            self.say("kill, while the jobs begin to move the events")
            self.node.start()
            self.kill_now()
        with self.node:
            until()
        self.node.configure(calm)
        self.store.requests.clear()
        self.node.start()

    def pack(self) -> None:
        self.run_with({"log.pack_padded_after_s": 0, "log.pack_after_s": 0},
                      lambda: wait_until(lambda: "sealed" not in self.tiers(), "the segments are packed"))
        self.say("packed")

    def archive(self) -> None:
        """Afterwards only the bucket has the events."""
        self.run_with({"archive.local_days": 0}, lambda: freed(self.node, place_of(self.model.log[-1])[0]))
        expect(state(self.node).encrypts, "the node encrypts its packs")
        self.say("archived")

    def back_up(self) -> None:
        index = self.node.json("backup", self.backup_dir, "--config", self.node.config)["lastIndex"]
        self.say("backup up to record", index)
        self.moments.append((index, self.model.copy(), self.draws.version))

    def restore(self, source: str) -> None:
        """Goes on with a new cluster: from all of the bucket, or from the backup at one of its earlier moments."""
        self.check_rules()
        words = ["--from", self.up_to_date(source)]
        if source == "backup":
            index, self.model, self.draws.version = self.luck.choice(self.moments[:-1])
            words += ["--at", str(index)]
        self.say("restore", *words)
        old, self.moments = self.node, []
        old.stop()
        self.node = self.new_node()
        old.cli("restore", *words, "--to", self.node.data, "--config", old.config, "--verify")
        self.node.start()
        self.node.cli("rule", "enable", "--restored")

    def up_to_date(self, place: str) -> str:
        """Returns the path of "data", "backup" or "bucket", once that has all events."""
        if place == "backup":
            self.back_up()
        elif place == "bucket":
            self.seal()
        return str({"data": self.node.data, "backup": self.backup_dir, "bucket": self.node.keys["archive.url"]}[place])

    # --- checks --------------------------------------------------------------------------------------------------

    def way(self, q: Question, at_node: bool) -> Way:
        d, r = self.draws, self.luck
        if "book" in q:
            return Way()
        form, is_http = r.choice(["json", "json", "csv", "arrow", "parquet"]), at_node and r.random() < 0.4
        if q.keys() & {"count", "group-by", "bars"}:
            return Way(form, is_http=is_http)
        columns = ["ingestion_id", *([*d.some(TICK_COLUMNS, 8), "ask_price", "quote_time"] if "with-quote" in q
                                     else d.some(COLUMNS, 8))]
        return Way(form, tuple(columns) if form == "csv" or r.random() < 0.4 else (),
                   0 if q.keys() & {"latest", "limit"} else r.choice([0, 0, 3]), is_http)

    def check(self, questions: list[Question], place: str = "node") -> None:
        """Asks the node, or else reads "data", "backup" or "bucket" with --dir."""
        __tracebackhide__ = True
        words = [] if place == "node" else ["--dir", self.up_to_date(place), "--config", self.node.config]
        self.say("ask the", place, len(questions), "questions; the node's events are", *sorted(self.tiers()))
        for q in questions:
            self.rows.append(ask(self.node, self.model, self.judge, q, self.way(q, place == "node"), words))

    def check_withdrawn(self) -> None:
        self.check([{"withdrawal": number} for number in self.model.withdrawals])

    def check_doubts(self) -> None:
        """Without a preference, an answer is refused if its symbols and range have a doubt."""
        preferred = self.model.preferred
        self.set_preferred([])
        self.check([{"group-by": "source"}, {"latest": True}, {"as-sent": True}, {"source": MATCHED[:1]}])
        doubts = {(row["symbol"], row["time"] // DAY) for row, _ in self.model.copies({})[1]}
        days = {(row["symbol"], row["time"] // DAY) for row in self.model.visible({}) if row["source"] in MATCHED}
        for symbol, day in self.luck.sample(sorted(days), min(len(days), 4)):
            kinds: list[Question] = [{}, {"count": True}, {"with-quote": True}, {"bars": "1m", "conditions": "none"}]
            q = {"symbol": [symbol], "from": day * DAY, "to": (day + 1) * DAY, **self.luck.choice(kinds)}
            if (symbol, day) in doubts:
                said = self.node.cli("query", *words_of(q), code=4).stderr.decode()
                expect("binance and binance-trades both have trades of " + symbol in said, q, said)
            else:
                self.check([q])
        self.set_preferred(preferred)

    def check_single_events(self) -> None:
        for event in [self.draws.stored_event(self.model.log) for _ in range(6)]:
            path = self.luck.choice([event["ingestion_id"], "%s/%s" % (event["source"], event["id"])])
            wanted = [] if self.model.is_hidden(event) else [self.model.decoded(event)]
            self.judge.expect_rows(self.model, fetch_event(self.node, path), wanted, Way(), "GET /events/" + path)

    def table_rows(self) -> list[Row]:
        """Finds a struct's fields by their ids, as engines do, because a file keeps the names of its time."""
        def get(url: str) -> bytes:
            key = url.removeprefix("s3://%s/" % BUCKET)
            return bytes(self.store.newest(key)[key].data)

        table, rows = table_rig.metadata(self.node.status().table.location, get), []
        structs = [c for c in table_rig.schema(table)["fields"] if c["name"] in TYPE_NUMBERS]
        for entry in table_rig.entries(table, get):
            path = entry["file_path"].decode()
            if path not in self.table_files:
                self.table_files[path] = parquet_reader.read(get(path))
            file = self.table_files[path]
            names = {number: name.rpartition(".")[2] for name, number in file.ids.items()}
            for row in map(from_columns, file.rows()):
                messages = {name: row.pop(name) for name in TYPE_NUMBERS if name in row}
                rows.append(row | {c["name"]: {f["name"]: message.get(names.get(f["id"])) for f in c["type"]["fields"]}
                                   for c in structs if (message := messages.get(names.get(c["id"], "")))})
        return rows

    def check_table(self) -> None:
        self.say("read the table")
        reached(self.node, "table")
        got, wanted = self.table_rows(), self.model.table()
        if "lots" in self.model.schemas["execution"].DESCRIPTOR.fields_by_name:
            for row in got:  # a file that was written before a plain field was added may have null for its default
                if "execution" in row:
                    row["execution"]["lots"] = row["execution"]["lots"] or 0
        got, wanted = (sorted(rows, key=lambda row: (place_of(row), row["type"])) for rows in (got, wanted))
        self.judge.expect_rows(self.model, got, wanted, Way("table"), "the table")

    def set_rule(self, name: str, pattern: dict[str, Any], *more: str) -> None:
        rule = {"pattern": pattern, "target": {"file": name + ".jsonl"}, "history": True}
        self.node.cli("rule", "set", name, "--file", "-", *more, text=json.dumps(rule).encode())

    def has_read_all(self, rule: str) -> bool:
        """A rule reports its position about once a second."""
        return bool(self.node.json("rule", "show", rule)["nextIndex"] > place_of(self.model.log[-1])[0])

    def first_deliveries(self, rule: str) -> list[Row]:
        """A rule may deliver an event again."""
        path = pathlib.Path(WORK, rule + ".jsonl")
        rows = read(path.read_bytes().rpartition(b"\n")[0] if path.exists() else b"", "json")
        return [copies[0] for copies in grouped(rows, "id").values()]

    def expect_deliveries(self, rule: str, wanted: list[Row], way: Way) -> None:
        """Only the events of one symbol have an order."""
        got = [{name: value for name, value in row.items() if name in (way.columns or row)}
               for row in self.first_deliveries(rule)]
        got, wanted = (sorted(rows, key=lambda row: row["symbol"]) for rows in (got, wanted))
        self.judge.expect_rows(self.model, got, wanted, way, "the deliveries of the rule " + rule)

    def check_rules(self) -> None:
        """A delivery has its message as the schema of that time has read it, so only its body is compared."""
        columns = "ingestion_id", "id", "type", "source", "symbol", "time", "price", "size", "body", "body_base64"
        for rule, wanted in self.delivered.items():
            wait_until(lambda: len(self.first_deliveries(rule)) >= len(wanted) or self.has_read_all(rule),
                       "the rule %s has delivered its events" % rule)
            self.expect_deliveries(rule, wanted, Way(columns=columns))

    def check_new_rule(self) -> None:
        """A rule that begins at the first event gets those that are visible now, from whichever tier."""
        name, pattern = "late-%x" % self.luck.getrandbits(32), self.luck.choice(PATTERNS)
        self.say("the rule", name, "for", pattern)
        self.set_rule(name, pattern, "--from", "first")
        wait_until(lambda: self.has_read_all(name), "the rule %s has read the log" % name)
        self.expect_deliveries(name, self.model.deliveries(pattern, self.model.log), Way())
        self.node.cli("rule", "delete", name, "--yes")
