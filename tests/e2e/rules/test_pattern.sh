#!/usr/bin/env bash
# test_pattern.sh - `sluice pattern` as people use it: answers, exit codes, errors with their place, files as
# editors write them, text from events on a terminal, and the examples of docs/reference/patterns.md.
. "$(dirname "$0")/../rigs/lib.sh"

cd "$work" || exit 1
pattern() { printf '%s' "$1" >p.json; }
event() { printf '%s' "$1" >e.json; }
sluice_from() { "$bin/sluice" "${@:2}" <"$1"; } # sluice_from FILE ARGUMENT...

pattern '{"symbol": ["AAPL"], "price": [{"numeric": [">", 187.5]}]}'
event '{"symbol": "AAPL", "price": 187.50000000000000001}'
exits 0 sluice pattern test --pattern p.json --event e.json
says 'The event matches'
exits 0 sluice_from e.json pattern test --pattern p.json --event -
exits 0 sluice_from p.json pattern test --pattern - --event e.json
event '{"symbol": "AAPL", "price": 187.5}'
exits 1 sluice pattern test --pattern p.json --event e.json
says 'The event does not match'
exits 1 sluice pattern explain --pattern p.json --event e.json
says '^yes  symbol is "AAPL"\.$'
says '^no   price is 187\.5; wanted is a number above 187\.5\.$'
exits 1 sluice pattern explain --pattern p.json --event e.json --json
[ "$("$python" -c 'import json, sys
a = json.load(open(sys.argv[1]))
print(a["matches"], [c["holds"] for c in a["conditions"]], a["conditions"][1]["sentence"])' "$work/out")" = \
  'False [True, False] price is 187.5; wanted is a number above 187.5.' ] || not_so 0 "explain --json: $(cat "$work/out")"
exits 1 sluice pattern test --pattern p.json --event e.json --json
says '^{"matches": *false}$'
done_with 'answers, and why'

# 2: the pattern. 4: the event.
pattern '{"price": [{"numric": [">", 1]}]}'
exits 2 sluice pattern test --pattern p.json --event e.json
says '^sluice: p.json:1:13: price: there is no operator "numric"; the nearest one is "numeric"$'
[ ! -s "$work/out" ] || not_so 0 'a refused pattern writes to stdout'
exits 2 sluice pattern test --pattern nowhere.json --event e.json
pattern '{"price": [1]}'
exits 4 sluice pattern test --pattern p.json --event nowhere.json
for bad in '[1]' '"a"' '' '{"a": 1' '{"a": 1, "a": 2}'; do
  event "$bad"
  exits 4 sluice pattern test --pattern p.json --event e.json
  says '^sluice: e.json:1:[0-9]*: '
done
head -c 1100000 /dev/zero >e.json
exits 4 sluice pattern test --pattern p.json --event e.json
says 'longer than 1048576 bytes'
head -c 17000 /dev/zero >p.json
exits 2 sluice pattern test --pattern p.json --event e.json
says 'longer than 16384 bytes'
done_with 'a wrong pattern ends with 2, a wrong event with 4'

pattern '{"price": [1]}'
exits 0 sluice pattern check --pattern p.json
says '^p.json: good$'
pattern '{"prise": [1]}'
exits 2 sluice pattern check --pattern p.json
says 'the nearest one is "price"'
event '{"prise": 1}'
exits 0 sluice pattern test --pattern p.json --event e.json
done_with 'check knows the fields of stored events, and test takes any'

# As editors on Windows save them.
printf '\xef\xbb\xbf{\r\n  "a": ["\xc3\xa4"]\r\n}\r\n' >p.json
printf '\xff\xfe{\0"\0a\0"\0:\0"\0\xe4\0"\0}\0' >e.json
exits 0 sluice pattern test --pattern p.json --event e.json
done_with 'UTF-8 with a mark, and UTF-16'

# Nothing from an event or a pattern reaches the terminal as a command to it.
pattern '{"a\u001b[31m": [{"prefix": "\u009b1m"}], "\u001b]0;x\u0007": [1]}'
event '{"a\u001b[31m": "\u001b[2J\u0007", "\u001b]0;x\u0007": 2}'
exits 1 sluice pattern explain --pattern p.json --event e.json
pattern '{"\u001b[31m": 1}'
cp "$work/out" explained
exits 2 sluice pattern explain --pattern p.json --event e.json
"$python" -c 'import sys
for name in sys.argv[1:]:
    text = open(name, encoding="utf-8").read()
    bad = [c for c in text if ord(c) < 32 and c != "\n" or 127 <= ord(c) < 160]
    assert not bad and text, (name, bad)' explained "$work/err" || not_so 0 'control characters are printed'
done_with 'control characters stay text'

# The page's first example, as it is written there.
# shellcheck disable=SC2016 # the backticks are Markdown's
"$python" -c 'import re, sys
page = open(sys.argv[1], encoding="utf-8").read().split("## Test a pattern")[1]
open("commands.sh", "w").write(re.search(r"```sh\n(.*?)```", page, re.S)[1])
open("wanted", "w").write(re.search(r"```\n\n```\n(.*?)```", page, re.S)[1])' "$root/docs/reference/patterns.md"
PATH="$bin:$PATH" bash commands.sh >shown 2>&1 || [ $? = 1 ]
diff wanted shown || not_so 0 'docs/reference/patterns.md shows something else'
done_with 'the example of docs/reference/patterns.md'
