"""recorder.py - a client that sends all the time and remembers what it has receipts for, while the tests kill
what it sends to.
"""
import math
import random
import threading
import time

from sluice_node import SEED, Failed, Stream, at_end, check_receipt, ev, expect, places, trade, wait_until, wire


def seeded():
    """(seed, chance): SLUICE_SEED repeats the choices of a run, not its timing."""
    return SEED, random.Random(SEED)


class Recorder(threading.Thread):
    """Sends batches in a window, records receipts, sends again what has none. port() says where to, at each
    connection, or raises OSError. What is refused for one of the reasons in `again` has no receipt."""

    WINDOW = 16
    ENDS = ("the stream ends inside a frame", "got None", "ERROR_STOPPING")  # of a connection, and no failure

    def __init__(self, source, port, seed, again=(), durability=0):
        super().__init__(daemon=True)
        self.source, self.port, self.again, self.durability = source, port, again, durability
        self.chance = random.Random("%d %s" % (seed, source))
        self.sent = {}       # id: bytes
        self.pending = []    # batches without receipt, in order: lists of ids
        self.receipts = {}   # id: (index, slot)
        self.duplicates = self.connects = self.last = self.longest = 0
        self.go = threading.Event()
        self.end = self.finishes = False  # finishes: it sends again what has no receipt, although it may not go on
        self.error = None
        self.sent_max = math.inf  # see Pacer

    def start(self):
        at_end(setattr, self, "end", True)
        super().start()

    def run(self):
        while not self.end and self.error is None:
            try:
                self.go.wait(0.1)
                if self.wanted():
                    self.connection()
            except Failed as e:
                if not any(w in str(e) for w in self.ENDS):
                    self.error = e
            except (OSError, EOFError):
                time.sleep(0.005)
            except Exception as e:
                self.error = e

    def wanted(self):
        """Is there anything to connect for?"""
        return self.go.is_set() or (self.finishes and bool(self.pending))

    def new_batch(self):
        ids = []
        for _ in range(self.chance.randint(1, 40)):
            ident = b"%d" % len(self.sent)
            self.sent[ident] = trade(self.source, ident, len(self.sent), self.chance.choice((0, 0, 50, 900)))
            ids.append(ident)
        self.pending.append(ids)
        return ids

    def stream(self):
        return Stream(self.port(), timeout=20, durability=self.durability)

    def connection(self):
        with self.stream() as s:
            self.connects += 1
            waiting = list(self.pending)
            for ids in waiting:
                s.send_batch([self.sent[i] for i in ids])
            while not self.end and (self.go.is_set() or waiting):
                while self.go.is_set() and len(waiting) < self.WINDOW and len(self.sent) < self.sent_max:
                    waiting.append(self.new_batch())
                    s.send_batch([self.sent[i] for i in waiting[-1]])
                if waiting:
                    self.take(s.receipt(), waiting.pop(0))
                else:
                    time.sleep(0.005)  # until the pacer allows more

    def take(self, receipt, ids):
        self.longest = max(self.longest, time.monotonic() - (self.last or time.monotonic()))
        self.last = time.monotonic()
        check_receipt(receipt, len(ids))
        got = places(receipt, len(ids))
        if any(how in self.again for _, _, how in got):
            raise OSError("refused, for now")
        for ident, (index, slot, how) in zip(ids, got):
            if how not in ("new", "duplicate"):
                raise Failed("refused with %s: %s" % (how, receipt))
            self.duplicates += how == "duplicate"
            self.receipts[ident] = (index, slot)
        self.pending.remove(ids)


class Pacer(threading.Thread):
    """Holds recorders to the pace of the slowest node that runs, for clusters whose nodes differ in speed.

    A majority commits without a slow node, so nothing else holds the load back: a node that takes 25 times as long for
    an event, as one under TSan does, would fall behind without end. One that stops applying stops the load, and so
    fails the test."""

    LAG_ENTRIES_MAX = 64

    def __init__(self, members, recorders, events_a_turn):
        super().__init__(daemon=True)
        self.applied, self.recorders = dict.fromkeys(members, 0), recorders
        self.events_a_turn = events_a_turn  # of each recorder, rounded up to whole batches
        self.end = threading.Event()
        for r in recorders:
            r.sent_max = 0

    def run(self):
        while not self.end.wait(0.02):
            running = [m for m in self.applied if m.runs()]
            for m in running:
                try:
                    self.applied[m] = max(self.applied[m], m.status().applied_index)
                except (OSError, EOFError):  # it starts or stops, and is as far as it was
                    continue
            if all(max(self.applied.values()) - self.applied[m] <= self.LAG_ENTRIES_MAX for m in running):
                for r in self.recorders:
                    r.sent_max = len(r.sent) + self.events_a_turn


def receipts(recorders):
    """How many each of them has; raises what one has failed with."""
    for r in recorders:
        if r.error:
            raise r.error
    return [len(r.receipts) for r in recorders]


def more_receipts(recorders, n):
    """Waits until each of them has so many more."""
    before = receipts(recorders)
    wait_until(lambda: all(b >= a + n for a, b in zip(before, receipts(recorders))), "%d more receipts" % n)


def all_have_receipts(recorders):
    """Waits until nothing is without a receipt."""
    for r in recorders:
        r.finishes = True
    wait_until(lambda: receipts(recorders) and not any(r.pending for r in recorders), "everything has a receipt")
    for r in recorders:
        r.finishes = False


def check_receipts(node, recorders, moved=False, first=1):
    """Every event that has a receipt is where that says, once, with the bytes that were sent. moved: what has one
    for the active region alone may be elsewhere, since a region was lost and it was offered again. first: the
    index before which the log was pruned."""
    log = {r.source: {} for r in recorders}
    for index, slot, raw in node.tail(first):
        e = ev.Event.FromString(raw)
        if e.source not in log:
            continue
        expect(e.id not in log[e.source], "twice in the log of node", node.number, e.source, e.id)
        log[e.source][e.id] = (index, slot, raw)
    for r in recorders:
        for ident, place in r.receipts.items():
            if place[0] < first:
                continue
            got = log[r.source].get(ident)
            there = got is not None and (got[:2] == place or (moved and r.durability != wire.REGION))
            expect(there and got[2].startswith(r.sent[ident]),
                   "node", node.number, "has for the receipt", place, "of", r.source, ident, got)
