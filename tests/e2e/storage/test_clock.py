"""test_clock.py - one wrong clock does not move the log's time, and commands ask before they remove events."""
import json
import os
import pathlib
import re
import subprocess
import time

import pytest

from archive_rig import EAGER, freed
from proof_rig import SIGNING, checkpoint, keys, prove
from sluice_cluster import Cluster
from sluice_node import BIN, WAIT_S, WORK, Node, ev, expect, expect_equal, stored, trade, wait_until
from terminal import at_terminal
from wrong_clock import wrong_clock

HOUR_S, DAY_S = 3600, 86400
YEARS_S = 730 * DAY_S


def send(node, source, n=10, shift_s=0):
    when = time.time_ns() + shift_s * 10 ** 9
    return stored(node.port, [trade(source, b"%d" % i, i, when=when) for i in range(n)]).index


def fill(node):
    return send(node, "filler-%d" % time.monotonic_ns(), 1)


def count(node, *args):
    return int(node.cli("query", "--count", *args).stdout)


def ahead_s(node):
    """How far the record of the last event is ahead of the right time."""
    node.insist("query", "--count", "--barrier")
    last = list(node.tail(node.status().first_index))[-1][2]
    return ev.Event.FromString(last).enrichment.record_time_ns / 1e9 - time.time()


def said(node):
    return node.json("status")["retention"]["clock"]


def advice(node):
    """The commands that the status advises."""
    return [command.split() for command in re.findall(r"`sluice ([^`]*)`", said(node))]


def cluster_with(name, *clocks, **settings):
    c = Cluster(name, 3, tls=False, **settings)
    for m, clock in zip(c, clocks):
        m.start(clock)
    c.init()
    c.healthy()
    return c


def lead(c, number):
    c[number].insist("cluster", "transfer", str(number))
    wait_until(lambda: c[number].status().role == "leader", "it leads")


@pytest.mark.parametrize("shift_s", [YEARS_S, 8 * HOUR_S])
def test_one_clock_jumps(shift_s):
    """neither as leader nor as a follower that forwards does a node move the log's time, and it says what is wrong"""
    jump = pathlib.Path(WORK, "jump-%d" % shift_s)
    c = cluster_with("jump-%d" % shift_s, wrong_clock(shift_s, str(jump)), (), ())
    lead(c, 1)
    send(c[2], "before")
    jump.touch()
    send(c[2], "led")
    expect("ahead of the cluster's time" in said(c[1]) and not said(c[2]), said(c[1]), said(c[2]))
    c[1].cli("log", "prune", "--confirm-clock", "--yes")
    lead(c, 2)
    send(c[1], "forwarded", shift_s=shift_s)
    jump.unlink()
    send(c[2], "after")
    c.together()
    expect(ahead_s(c[2]) < 3, "the log's time")
    expect_equal([(said(m), count(m, "--as-of", "now")) for m in c], [("", 40)] * 3, "status and events")
    c.stop()


def test_wrong_from_the_start():
    """a node that starts with a wrong clock makes a cluster, and leads it, by the time of the others"""
    c = Cluster("start", 3, tls=False)
    for m in c:
        m.start(wrong_clock(500) if m.number == 1 else ())
    c.init()
    c.leader()
    c[1].stop()
    c[1].start(wrong_clock(500))
    lead(c, 1)
    send(c[2], "led")
    expect(ahead_s(c[1]) < 3, "the log's time")
    c.stop()


def test_all_clocks_are_corrected():
    """the log follows when all clocks jump, and events expire when an operator has confirmed that"""
    jump = pathlib.Path(WORK, "all")
    c = cluster_with("all", *[wrong_clock(7 * DAY_S, str(jump))] * 3)
    one = c.leader()
    one.set("retention.days", "5")
    one.cli("log", "prune", "--confirm-clock")
    send(one, "old")
    jump.touch()
    wait_until(lambda: not any(said(m) for m in c), "all follow their clocks")
    send(one, "new", shift_s=7 * DAY_S)
    expect(ahead_s(one) > 7 * DAY_S - 60 and "leapt" in said(one), said(one))
    expect_equal(count(one), 20, "events before the time is confirmed")
    one.cli("log", "prune", "--confirm-clock", "--yes")
    expect_equal((count(one), count(one, "--source", "new")), (10, 10), "events after that")
    c.stop()


@pytest.mark.full  # it waits for a minute
def test_idle_hours_are_no_leap():
    """after half a day, the leader moves the log's time, so that a later limit finds no leap"""
    jump = pathlib.Path(WORK, "idle")
    c = cluster_with("idle", *[wrong_clock(13 * HOUR_S, str(jump))] * 3, audit__sign_interval_s=0,
                     log__segment_age_s_max=DAY_S)  # a checkpoint or a seal would move the time, too
    one = c.leader()
    send(one, "old")
    last = one.status().last_index
    jump.touch()
    wait_until(lambda: one.status().last_index > last, "the log has a new record", 60 + WAIT_S)
    c.stop()


@pytest.mark.full  # it waits for a minute
def test_an_idle_log_does_not_follow_a_leap():
    """when all clocks jump by years, the leader writes no record that would date the log ahead and expire events"""
    def steps():
        return next(j["steps"] for j in one.json("status")["jobs"] if j["name"] == "retain")
    jump = pathlib.Path(WORK, "idle-leap")
    c = cluster_with("idle-leap", *[wrong_clock(YEARS_S, str(jump))] * 3, audit__sign_interval_s=0)
    one = c.leader()
    one.set("retention.days", "1")
    send(one, "old")
    one.cli("log", "prune", "--confirm-clock")
    jump.touch()
    wait_until(lambda: not any(said(m) for m in c), "all follow their clocks")
    last, before = one.status().last_index, steps()
    wait_until(lambda: steps() > before, "retention has taken a turn", 60 + WAIT_S)
    expect_equal((one.status().last_index, count(one)), (last, 10), "the log's end, and its events")
    c.stop()


def test_alone():
    """a single node goes on by its monotonic clock, and a script cannot confirm a jump that would cost events"""
    jump = pathlib.Path(WORK, "alone")
    node = Node("single")
    node.start(wrong_clock(YEARS_S, str(jump)))
    node.set("retention.days", "365")
    send(node, "before")
    jump.touch()
    send(node, "during", shift_s=YEARS_S)
    expect(ahead_s(node) < 3 and "has jumped" in said(node), said(node))
    refused = node.cli(*advice(node)[0], code=2)
    expect(b"removes 20 events, taken from" in refused.stderr, refused)
    both_wrong = subprocess.run([*wrong_clock(YEARS_S), os.path.join(BIN, "sluice"), *advice(node)[0]], input=b"",
                                env=dict(os.environ, SLUICE_SOCKET=node.socket), capture_output=True, check=False)
    expect(both_wrong.returncode == 2 and b"has jumped" in both_wrong.stderr, both_wrong)
    jump.unlink()
    send(node, "after")
    expect_equal((said(node), count(node, "--as-of", "now")), ("", 30), "when the clock is right again")
    node.stop()


def test_clock_set_after_the_start():
    """a single node that starts with a clock far in the past follows it as soon as it is set"""
    back = pathlib.Path(WORK, "back")
    node = Node("late")
    with node:
        send(node, "before")
    back.touch()
    node.start(wrong_clock(-YEARS_S, str(back)))
    back.unlink()
    wait_until(lambda: not said(node), "the log follows the clock")
    since = time.time()
    send(node, "after")
    expect(ahead_s(node) + time.time() >= since, "the log's time goes on")
    node.stop()


def test_young_log_and_a_wrong_start():
    """a start with a wrong clock lets nothing expire, also before the log's time was ever found right"""
    node = Node("young", log__segment_age_s_max=1)
    with node:
        node.set("retention.days", "365")
        send(node, "young")
        wait_until(lambda: fill(node) and list(pathlib.Path(node.data, "log").glob("*.idx")), "a segment is sealed")
    node.start(wrong_clock(YEARS_S))
    wait_until(lambda: "leapt" in said(node), "the status tells of the leap")
    node.cli(*advice(node)[0], code=2)
    for key, days in ("retention.days", "365"), ("retention.days", "60"), ("retention.days.trade", "90"):
        node.cli("config", "set", key, days)
    node.cli("log", "prune", "--before", "2", "--yes")  # removes no event, and retention then takes a turn
    expect("leapt" in said(node), "a setting does not confirm the time")
    expect_equal(count(node, "--source", "young"), 10, "events")
    node.stop()
    node.start(wrong_clock(YEARS_S))
    wait_until(lambda: "leapt" in said(node), "nor does it after a restart")
    expect_equal(count(node, "--source", "young"), 10, "events")
    node.stop()


def test_young_log_whose_beginning_is_archived():
    """the same holds when the first record is only in the bucket, which is away"""
    bucket = pathlib.Path(WORK, "young-bucket")
    bucket.mkdir()
    node = Node("young-archived", archive__url=str(bucket), **EAGER)
    with node:
        node.set("retention.days", "365")
        freed(node, send(node, "young"))
    away = bucket.rename(bucket.with_name("young-away"))
    node.start(wrong_clock(YEARS_S))
    wait_until(lambda: "leapt" in said(node) or node.status().first_index > 1, "retention has taken a turn")
    expect_equal(node.status().first_index, 1, "the log's beginning")
    away.rename(bucket)
    node.stop()
    with node:
        expect_equal(count(node, "--source", "young"), 10, "events")


def log_ahead(name, shift_s):
    """A running node with a right clock, whose log was dated ahead after its first ten events."""
    node = Node(name, log__segment_age_s_max=1, log__segment_bytes="1MiB")
    with node:
        node.set("retention.days", "365")
        send(node, "before")
    node.start(wrong_clock(shift_s))
    send(node, "during", shift_s=shift_s)
    node.stop()
    node.start()
    send(node, "after")
    return node


def undated(node):
    events = [ev.Event.FromString(raw) for _, _, raw in node.tail()]
    for e in events:
        e.enrichment.ClearField("record_time_ns")
    return events


def go_back(node, name):
    """Follows the advice, and returns a node on the result."""
    new = Node(name, log__segment_bytes="1MiB")
    places = {"BACKUP": os.path.join(WORK, name + "-backup"), "NEW_DIR": new.data}
    commands = advice(node)
    expect_equal([c[0] for c in commands], ["backup", "restore"], "the advice")
    for command in commands:
        node.cli(*[places.get(word, word) for word in command])
    new.verify()
    new.start()
    send(new, "new")
    expect(ahead_s(new) < 3 and not said(new), said(new))
    return new


@pytest.mark.parametrize("shift_s", [YEARS_S, 8 * HOUR_S])
def test_log_ahead(shift_s):
    """a log that is ahead says so, loses nothing, gives no part of its events for a time, and has a way back"""
    node = log_ahead("ahead-%d" % shift_s, shift_s)
    expect("log's time is" in said(node), said(node))
    expect("clock" in [p["code"] for p in node.json("status")["problems"]], "it is a listed problem")
    node.cli("log", "prune", "--confirm-clock")
    node.cli("config", "set", "retention.days", "1")
    expect_equal(count(node), 30, "events")
    expect(b"in the future" in node.cli("query", "--count", "--as-of", "now", code=4).stderr, "--as-of")
    backup = node.data + "-backup"
    node.cli("backup", backup)
    refused = node.cli("restore", "--from", backup, "--to", node.data + "-now", "--at", "now", code=4)
    expect(b"in the future" in refused.stderr, refused)
    new = go_back(node, "back-%d" % shift_s)
    expect_equal(undated(new)[:30], undated(node), "the same events, with the same ids")
    expect_equal(count(new, "--as-of", "now"), 40, "events")
    new.stop()
    node.stop()


def test_way_back_of_a_pruned_log():
    """the time can be set back although all records from before the jump are removed"""
    node = log_ahead("pruned", YEARS_S)

    def segments():
        return sorted(pathlib.Path(node.data, "log").glob("*.seg"))
    node.set("log.packs", "off")
    before = set(segments())
    wait_until(lambda: fill(node) and set(segments()) - before, "a new segment")
    node.cli("log", "prune", "--before", str(send(node, "kept")), "--yes")
    wait_until(lambda: fill(node) and not before & set(segments()),
               "the old segments are removed")
    new = go_back(node, "pruned-back")
    expect_equal(count(new, "--source", "kept", "--as-of", "now"), 10, "events")
    new.stop()
    node.stop()


@pytest.mark.parametrize("how", ["copied", "linked", "encrypted"])
def test_way_back_with_packs_and_checkpoints(how):
    """the time is set back from the middle of a pack, the source stays whole, and no checkpoint raises an alarm"""
    settings = {"log__segment_bytes": "1MiB", "dedupe__memory_bytes_max": "16MiB", **SIGNING}
    if how == "encrypted":
        secret = pathlib.Path(WORK, "pack-keys")
        secret.write_text("one %s\n" % ("ab" * 32), encoding="ascii")
        secret.chmod(0o600)
        settings["encryption__keys_file"] = str(secret)
    node, new = Node("packs-" + how, **settings), Node("packs-back-" + how, **settings)
    with node:
        send(node, "before")
        early = checkpoint(node, 10)
    node.configure({**node.keys, "log.pack_padded_after_s": 0, "log.pack_after_s": 0})
    backup, config = node.data + "-backup", ("--config", node.config)
    node.wrap = wrong_clock(8 * HOUR_S)
    with node:
        send(node, "during", shift_s=8 * HOUR_S)
        for n in range(400):  # two segments
            send(node, "filler-%d" % n, 1, 8 * HOUR_S)
        late, old_keys, events = checkpoint(node, 420), keys(node), undated(node)
        wait_until(lambda: len(list(pathlib.Path(node.data, "log").glob("0*.seg"))) == 1, "all but one are packed")
        node.cli("backup", backup, *config)
    node.cli("restore", "--from", backup, "--to", new.data, "--set-time-back", "--verify", *config,
             *(["--link"] if how == "linked" else []))
    for place in backup, new.data:
        node.cli("log", "verify", place, *config)
        node.cli("audit", "verify", place, "--checkpoint", early, "--checkpoint", late, "--key", old_keys, *config)
    usual = dict(new.keys)
    new.configure({**usual, "audit.sign_interval_s": 3600})
    with new:  # it stops before it has signed anything itself
        wait_until(lambda: new.status().signed_status.size >= 420, "it lists the last old checkpoint")
    new.configure(usual)
    with new:
        send(new, "new")
        expect_equal(undated(new)[:420], events, "the same events, with the same ids")
        expect_equal(count(new, "--as-of", "now"), 430, "events")
        signed = ("--checkpoint", checkpoint(new, 430), "--key", keys(new))
        new.cli("audit", "check", prove(new, "during", 3), *signed[2:])
        expect("checkpoint_differs" not in new.stderr(1000) and not said(new), new.stderr(), said(new))
        expect(b"withdraw" not in new.cli("audit", "list").stdout, "an old checkpoint is withdrawn")
    new.cli("audit", "verify", new.data, *signed, *config)


def aged(name):
    """A running node that has taken ten trades ten days ago, ten quotes three days ago, and ten trades now."""
    node = Node(name)
    node.start(wrong_clock(-10 * DAY_S))
    node.set("retention.days", "365")
    send(node, "old", shift_s=-10 * DAY_S)
    node.stop()
    node.start(wrong_clock(-3 * DAY_S))
    quote = ev.Event(type=ev.QUOTE, source="quotes", symbol="AAPL", timestamp_ns=time.time_ns() - 3 * DAY_S * 10 ** 9)
    quote.quote.bid_price, quote.quote.ask_price, quote.quote.bid_size, quote.quote.ask_size = 10, 11, 1, 1
    stored(node.port, [quote.SerializeToString() + ev.Event(id=b"%d" % i).SerializeToString() for i in range(10)])
    node.stop()
    node.start()
    send(node, "new")
    return node


def days_ago(answer, key):
    return round((time.time() - answer[key] / 1e9) / DAY_S)


def test_settings_ask():
    """a setting that removes events says how many and from when, asks at a terminal, and needs --yes in a script"""
    node = aged("settings")
    node.cli("log", "prune", "--confirm-clock")
    for key, value, wanted in ("days", "2", (20, 10, 2)), ("days", "5", (10, 10, 5)), ("days.quote", "1", (10, 3, 1)):
        would = node.json("config", "set", "retention." + key, value, "--dry-run")
        expect_equal((would["events"], days_ago(would, "fromTimeNs"), days_ago(would, "toTimeNs")), wanted, key)
    expect_equal(node.json("config", "set", "retention.days", "11", "--dry-run")["events"], 0, "nothing is that old")
    node.cli("config", "set", "retention.days", "many", "--dry-run", code=4)
    no = at_terminal(node, b"n", "config", "set", "retention.days", "5")
    expect(no.returncode == 4 and b"removes 10 events, taken from" in no.stderr and b"Go on?" in no.stderr, no)
    expect_equal(count(node), 30, "events after dry runs and a no")
    expect_equal(at_terminal(node, b"y", "config", "set", "retention.days", "5").returncode, 0, "a yes")
    expect(b"removes 10 events" in node.cli("config", "set", "retention.days", "2", code=2).stderr, "a script is told")
    expect_equal(count(node), 20, "events after a script without --yes")
    node.cli("config", "set", "retention.days", "2", "--yes")
    expect_equal(count(node), 10, "events")
    node.stop()


def test_prune_asks():
    """log prune asks in both forms, and refuses an age that a wrong clock has turned into a time"""
    node = aged("prune")
    node.cli("log", "prune", "--confirm-clock")
    node.stop()
    node.start(wrong_clock(360 * DAY_S))
    would = node.json("log", "prune", "--confirm-clock", "--dry-run")
    expect_equal((would["events"], days_ago(would, "fromTimeNs")), (10, 10), "a dry run")
    expect_equal(at_terminal(node, b"n", "log", "prune", "--confirm-clock").returncode, 4, "a no")
    node.stop()
    node.start()
    wrong = subprocess.run([*wrong_clock(5 * DAY_S), os.path.join(BIN, "sluice"), "log", "prune", "--before",
                            "6 days ago", "--yes"], env=dict(os.environ, SLUICE_SOCKET=node.socket),
                           capture_output=True, check=False)
    expect(wrong.returncode == 4 and b"your clock" in wrong.stderr, wrong)
    expect(b"removes 10 events" in node.cli("log", "prune", "--before", "6 days ago", code=2).stderr, "a script")
    expect(b"--yes" in node.cli("log", "prune", "--before", "1", code=2).stderr, "a script, although nothing would go")
    expect_equal(at_terminal(node, b"", "log", "prune", "--before", "6 days ago").returncode, 4, "no answer")
    expect_equal(count(node), 30, "events")
    done = at_terminal(node, b"y", "log", "prune", "--before", "6 days ago", "--json")
    expect_equal((json.loads(done.stdout)["events"], count(node)), (10, 20), "a yes")
    node.stop()
