#!/usr/bin/python3
"""A second evaluator of event patterns for test_pattern_differential: slow, and as simple as can be.

usage: pattern_model.py SEED COUNT

Writes COUNT lines: a pattern, an event and the answer (1 matches, 0 does not, 2 the pattern is refused),
with tabs between.

It follows EventBridge's definition and not our code. An event is a list of values, each with its path and
with its place in every list around it. A pattern becomes all combinations of alternatives. One of them
matches if each of its fields can choose a value that it takes, so that no two of these come from different
places of the same list; or absence, if no value of that path is compatible with what the others chose.
"""
import ipaddress
import itertools
import random
import re
import sys
from decimal import Context

EXACT = Context(prec=200)
WORDS = ["true", "false", "null"]
TEXTS = ["", "a", "A", "ab", "aB", "ba", "aba", "abab", "b*", "\\", "ä", "Ä", "€", "1", "10.0.0.1", "10.0.1.9",
         "2001:db8::1", "2001:DB8:0::1", "::ffff:10.0.0.1",
         "::ffff:a00:1"]  # fmt: skip
NUMBERS = ["0", "-0", "1", "1.0", "10e-1", "0.1", "0.10", "-1", "-1.5", "12", "120", "1.2e1", "1.2E+2",
           "100000000000000000000001", "100000000000000000000000", "1e23", "0.000000000000000000000000001",
           "1e-27"]  # fmt: skip


class Scalar:
    """A value as JSON has it: a number keeps its text."""

    def __init__(self, kind, text):
        self.kind, self.text = kind, text

    def json(self):
        return quoted(self.text) if self.kind == "text" else self.text

    def number(self):
        return EXACT.create_decimal(self.text)


def quoted(text):
    return '"%s"' % text.replace("\\", "\\\\").replace('"', '\\"')


def json(x):
    if isinstance(x, Scalar):
        return x.json()
    if isinstance(x, list):
        return "[%s]" % ",".join(map(json, x))
    return "{%s}" % ",".join("%s:%s" % (quoted(k), json(v)) for k, v in x.items())


# --- what conditions mean ------------------------------------------------------------------------


def address(text):
    if ":" in text and "." in text:
        return None
    try:
        a = ipaddress.ip_address(text)
    except ValueError:
        return None
    return (a.version == 6 and a.ipv4_mapped) or a


def like(wildcard):
    return re.compile("".join(".*" if c == "*" else re.escape(c) for c in wildcard), re.DOTALL)


def same(a, b):
    return a.kind == b.kind and (a.number() == b.number() if a.kind == "number" else a.text == b.text)


def takes(condition, v):
    """Does the condition take the value v?"""
    if isinstance(condition, Scalar):
        if same(condition, v):
            return True
        return v.kind == condition.kind == "text" and (
            address(condition.text) is not None and address(v.text) == address(condition.text))
    (name, arg), = condition.items()
    if name == "exists":
        return arg.text == "true"
    if name == "anything-but":
        if isinstance(arg, dict):
            (inner, values), = arg.items()
            return not any(takes({inner: x}, v) for x in (values if isinstance(values, list) else [values]))
        return not any(same(x, v) for x in (arg if isinstance(arg, list) else [arg]))
    if name == "numeric":
        signs = {"=": lambda a, b: a == b, "<": lambda a, b: a < b, "<=": lambda a, b: a <= b,
                 ">": lambda a, b: a > b, ">=": lambda a, b: a >= b}  # fmt: skip
        return v.kind == "number" and all(
            signs[sign.text](v.number(), n.number()) for sign, n in zip(arg[::2], arg[1::2]))
    if v.kind != "text":
        return False
    if name == "cidr":
        a, net = address(v.text), ipaddress.ip_network(arg.text, strict=False)
        return a is not None and a.version == net.version and a in net
    folded = isinstance(arg, dict)
    text, want = v.text, (arg["equals-ignore-case"] if folded else arg).text
    if folded or name == "equals-ignore-case":
        text, want = text.lower(), want.lower()
    if name == "wildcard":
        return like(want).fullmatch(text) is not None
    return {"prefix": text.startswith(want), "suffix": text.endswith(want),
            "equals-ignore-case": text == want}[name]  # fmt: skip


def wildcards(condition):
    if isinstance(condition, Scalar):
        return []
    arg = condition.get("wildcard", condition.get("anything-but"))
    if isinstance(arg, dict):
        arg = arg.get("wildcard", [])
    elif "wildcard" not in condition:
        return []
    return [x.text for x in (arg if isinstance(arg, list) else [arg])]


def too_complex(conditions):
    """In how many places of the wildcards can one text be at once?"""
    parts = [p for c in conditions for w in wildcards(c) for p in w.split("*")[1:]]
    begun = [p[:n] for p in parts for n in range(1, len(p) + 1)]
    return len(parts) + max([sum(t.endswith(b) for b in begun) for t in begun], default=0) > 10


# --- events and patterns as lists ----------------------------------------------------------------


def values(x, path="", places=()):
    """All values of an event: path, value, and (list, index) for each object or list in a list."""
    if isinstance(x, Scalar):
        yield path, x, dict(places)
    elif isinstance(x, list):
        for i, entry in enumerate(x):
            here = places if isinstance(entry, Scalar) else places + ((id(x), i),)
            yield from values(entry, path, here)
    else:
        for name, v in x.items():
            yield from values(v, path + "." + name, places)


def combinations(pattern, path=""):
    """All ways to choose an alternative of each $or: lists of (path, conditions)."""
    parts = []
    for name, v in pattern.items():
        if name == "$or":
            parts.append([c for alternative in v for c in combinations(alternative, path)])
        elif isinstance(v, dict):
            parts.append(combinations(v, path + "." + name))
        else:
            parts.append([[(path + "." + name, v)]])
    return [sum(choice, []) for choice in itertools.product(*parts)]


def compatible(a, b):
    return all(b.get(where, index) == index for where, index in a.items())


def matches(fields, event, places, absent):
    if not fields:
        return not any(p == path and compatible(places, at) for path in absent for p, _, at in event)
    (path, conditions), rest = fields[0], fields[1:]
    for p, v, at in event:
        if p == path and compatible(places, at) and any(takes(c, v) for c in conditions):
            if matches(rest, event, {**places, **at}, absent):
                return True
    may_lack = any(isinstance(c, dict) and "exists" in c and c["exists"].text == "false" for c in conditions)
    return may_lack and matches(rest, event, places, absent + [path])


def answer(pattern, event):
    event = list(values(event))
    ways = combinations(pattern)
    if any(too_complex(conditions) for way in ways for _, conditions in way):
        return 2
    return int(any(matches(way, event, {}, []) for way in ways))


# --- making them ---------------------------------------------------------------------------------

NAMES = ["a", "b", "c"]


def scalar(r):
    kind = r.choice(["text", "text", "number", "number", "word"])
    if kind == "word":
        word = r.choice(WORDS)
        return Scalar(word, word)
    return Scalar(kind, r.choice(TEXTS if kind == "text" else NUMBERS))


def make_event(r, depth=0):
    e = {}
    for name in r.sample(NAMES, r.randint(0 if depth else 1, 3)):
        roll = r.random()
        if depth < 2 and roll < 0.15:
            e[name] = make_event(r, depth + 1)
        elif depth < 3 and roll < 0.4:
            e[name] = [make_event(r, depth + 1) if r.random() < 0.7 else scalar(r)
                       for _ in range(r.randint(0, 3))]  # fmt: skip
        elif depth < 3 and roll < 0.43:
            e[name] = [[scalar(r), make_event(r, depth + 1)], scalar(r)]
        elif depth < 2 and roll < 0.5:
            e[name + "." + r.choice(NAMES)] = scalar(r)
        else:
            e[name] = scalar(r)
    return e


def text(r, texts=TEXTS):
    return Scalar("text", r.choice(texts))


def make_numeric(r):
    low, high = sorted(r.sample(NUMBERS, 2), key=EXACT.create_decimal)
    if EXACT.create_decimal(low) < EXACT.create_decimal(high) and r.random() < 0.5:
        return [text(r, [">", ">="]), Scalar("number", low), text(r, ["<", "<="]), Scalar("number", high)]
    return [text(r, ["=", "<", "<=", ">", ">="]), Scalar("number", high)]


def make_condition(r):
    name = r.choice(["value"] * 6 + ["exists", "exists", "prefix", "suffix", "equals-ignore-case", "wildcard",
                                     "numeric", "numeric", "cidr", "anything-but", "anything-but"])  # fmt: skip
    full = [t for t in TEXTS if t]
    plain = [t for t in TEXTS if "*" not in t and "\\" not in t]
    if name == "value":
        return scalar(r)
    if name == "exists":
        word = r.choice(WORDS[:2])
        return {name: Scalar(word, word)}
    if name in ("prefix", "suffix"):
        return {name: text(r) if r.random() < 0.6 else {"equals-ignore-case": text(r)}}
    if name == "equals-ignore-case":
        return {name: text(r)}
    if name == "wildcard":
        return {name: text(r, ["*", "a*", "*a", "*a*b", "a*a", "*ab*", "a*b*a", "*a*a*a*", "*b*b*a*b", "aba"])}
    if name == "numeric":
        return {name: make_numeric(r)}
    if name == "cidr":
        return {name: text(r, ["10.0.0.0/24", "10.0.0.0/23", "0.0.0.0/0", "2001:db8::/32", "2001:db8::/127"])}
    inner = r.choice(["value", "number", "values", "prefix", "suffix", "equals-ignore-case", "wildcard"])
    if inner == "value":
        return {name: text(r)}
    if inner == "number":
        return {name: [Scalar("number", r.choice(NUMBERS)) for _ in range(r.randint(1, 3))]}
    if inner == "values":
        return {name: [text(r) for _ in range(r.randint(1, 3))]}
    some = plain if inner == "wildcard" else full
    return {name: {inner: text(r, some) if r.random() < 0.5 else [text(r, some) for _ in range(2)]}}


def aimed(r, v):
    """A condition that may well take v."""
    while isinstance(v, list) and v:
        v = r.choice(v)
    if not isinstance(v, Scalar) or r.random() < 0.4:
        return make_condition(r)
    if v.kind == "text" and r.random() < 0.3:
        cut = r.randint(0, len(v.text))
        return {r.choice(["prefix", "suffix"]): Scalar("text", v.text[:cut] if r.random() < 0.5 else v.text[cut:])}
    return v


def within(r, v, name):
    """What stands under this name in v, or in an object of the list v."""
    objects = [x for x in (v if isinstance(v, list) else [v]) if isinstance(x, dict)]
    return r.choice(objects).get(name) if objects else None


def make_pattern(r, names, event, depth=0):
    """An object; each top name is used by one alternative at most, or by the fields beside the $or."""
    p = {}
    names = r.sample(names, len(names))
    for _ in range(r.randint(1, 2)):
        if not names:
            break
        name, other = names.pop(), r.choice(NAMES)
        v, roll = within(r, event, name), r.random()
        if depth < 3 and (isinstance(within(r, v, "a") or within(r, v, "b"), Scalar) or roll < 0.1):
            p[name] = make_pattern(r, NAMES, v, depth + 1)
            if other not in p[name] and "$or" not in p[name] and r.random() < 0.2:
                p[name + "." + other] = [aimed(r, within(r, v, other))]
        elif depth < 3 and roll < 0.2:
            p[name + "." + other] = [aimed(r, within(r, v, other))]
        else:
            p[name] = [aimed(r, v) for _ in range(r.choice([1, 1, 1, 2, 3]))]
    if names and depth < 3 and r.random() < 0.2:
        p["$or"] = [make_pattern(r, names, event, depth + 1) for _ in range(r.randint(2, 3))]
    return p


def main():
    r = random.Random(int(sys.argv[1]))
    for _ in range(int(sys.argv[2])):
        event = make_event(r)
        pattern = make_pattern(r, NAMES, event)
        print(json(pattern), json(event), answer(pattern, event), sep="\t")


if __name__ == "__main__":
    main()
