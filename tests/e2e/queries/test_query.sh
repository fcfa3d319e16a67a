#!/usr/bin/env bash
# test_query.sh - `sluice query`: a day of trades from a CSV file, found and counted as a person would ask.
. "$(dirname "$0")/../rigs/lib.sh"

configure 'log:
  segment_bytes: 1MiB'
start_node
# Ten minutes of two symbols; the third one's name is a formula, and its source has a control character.
"$python" - >"$work/trades.csv" <<'PY'
print("timestamp,type,source,id,symbol,price,size,venue")
for i in range(6000):
    print(f"2020-06-01T14:{30 + i // 600}:{i // 10 % 60:02}.{i % 10}Z,TRADE,feed-{i % 2},t{i},"
          f"{'AAPL' if i % 3 else 'MSFT'},{100 + i % 7}.25,{i % 50 + 1},{('XNAS', 'XNYS')[i % 2]}")
print("2020-06-01T14:45:00Z,TRADE,feed-0,odd,=1+1,5,1,XNAS")
PY
exits 0 sluice send --address "$to" --csv "$work/trades.csv" --history --quiet
exits 0 sluice send --address "$to" --generate 30000 --quiet

exits 0 sluice config set time.zone America/New_York

# What has its receipt is found at once.
for i in $(seq 20); do
  exits 0 sluice send --address "$to" --generate 3 --source "new-$i" --quiet
  expect "$(sluice query --source "new-$i" --count)" 3 "events of a source that has just been sent"
done
feeds=(--source feed-0 --source feed-1) # they report at the same time
questions() { # questions OPTION...: several answers, one after the other
  sluice query "$@" --json --to 2021-01-01
  sluice query "$@" --json --group-by minute
  sluice query "$@" --json --bars 1m "${feeds[@]}"
  sluice query "$@" --json --bars 1m --from 2021-01-01
  sluice query "$@" --json --symbol AAPL --order newest --limit 2000
  sluice query "$@" --format csv --type trade --where '{"size": [{"numeric": ["<", 10]}]}'
}
questions --barrier >"$work/of-node"
# A tail takes the same filters, and goes on behind an event.
exits 0 sluice tail --no-follow --symbol MSFT --symbol "=1+1" --source feed-1 --source feed-0 --count 1000
expect "$(grep -c . "$work/out")" 1000 "events of two symbols"
third=$(sed -n 3p "$work/out" | cut -d' ' -f1)
tail -n +4 "$work/out" >"$work/rest"
exits 0 sluice tail --no-follow --symbol MSFT --symbol "=1+1" --source feed-1 --source feed-0 --after "$third" --count 997
cmp "$work/out" "$work/rest" || fail "a tail does not go on behind an event"
exits 0 sluice tail --no-follow --where '{"symbol": ["AAPL"], "size": [{"numeric": ["<", 2]}]}'
expect "$(grep -c ' AAPL .* x 1\b' "$work/out")" "$(grep -c . "$work/out")" "events that match a pattern"
[ -s "$work/out" ] || fail "no event matches the pattern"
exits 2 sluice tail --after yesterday
exits 1 sluice query --where '{"price": [1]}' --scan-max 100
says 'ended by --scan-max'
exits 1 sluice query --after 1-999999-0
says 'is not in the log'
exits 1 sluice query --as-of "${third%-*}-1999" --count
says 'the event of --as-of is not in the log'
exits 0 sluice query --as-of "$third" --count
exits 1 sluice tail --no-follow --after 1-999999-0
says 'is not in the log of this node'
stop_node
questions --dir "$data" >"$work/of-directory"
cmp "$work/of-node" "$work/of-directory" || fail "a node and its directory give different answers"
[ "$(wc -l <"$work/of-node")" -gt 9000 ] || fail "only $(wc -l <"$work/of-node") lines"
done_with "a running node answers as its directory does, and knows each event that has a receipt"

query() { sluice query --dir "$data" "$@"; }
day=(--from "2020-06-01 10:30" --to "2020-06-01 10:40")
expect "$(query "${day[@]}" --count)" 6000 "events of ten minutes in New York"
expect "$(query --time-zone UTC --from "2020-06-01 14:30" --to "2020-06-01 14:31" --count)" 600 "events of a minute in UTC"
expect "$(query "${day[@]}" --symbol AAPL --count)" 4000 "events of a symbol"
expect "$(query "${day[@]}" --symbol AAPL --symbol MSFT --source feed-1 --count)" 3000 "events of a source"
exits 0 query "${day[@]}" --group-by symbol --json
expect "$(head -n 1 "$work/out")" '{"symbol":"AAPL", "events":4000}' "the busiest symbol"
exits 0 query "${day[@]}" --symbol MSFT "${feeds[@]}" --bars 5m --format csv
says '^time,symbol,open,high,low,close,volume,trades$'
expect "$(sed -n 2p "$work/out" | cut -d, -f1-3,8)" "2020-06-01T14:30Z,MSFT,100.25,1000" "a bar"
expect "$(wc -l <"$work/out")" 3 "two bars and a head"
exits 0 query "${day[@]}" --where '{"price": [{"numeric": [">", 106]}]}' --count
expect "$(cat "$work/out")" 857 "events that match a pattern"
expect "$(query --type TRADE --count)" "$(query --type trade --count)" "trades, as an event is printed"
expect "$(query --from 2020-06-01T14:30Z --to 2020-06-01T14:31Z --count)" 600 "events of a minute, as a bar is printed"
exits 0 query --symbol AAPL --to 2000-01-01T00:00Z
expect "$(cat "$work/out" "$work/err")" "" "what a program gets when there are no events"
exits 0 "$python" -c 'import pty, sys; sys.exit(pty.spawn(sys.argv[1:]))' "$bin/sluice" query --dir "$data" --symbol aapl
says 'there are no such events'
done_with "events of a time, symbol, source and pattern are counted"

# Two trades in each of three minutes: up from 10 to 13, down to 11, and unchanged with the largest volume.
cat >"$work/chart.csv" <<'CSV'
timestamp,type,source,id,symbol,price,size
2020-06-02T14:30:10Z,TRADE,chart,1,CHART,10,10
2020-06-02T14:30:20Z,TRADE,chart,2,CHART,13,10
2020-06-02T14:31:10Z,TRADE,chart,3,CHART,13,20
2020-06-02T14:31:20Z,TRADE,chart,4,CHART,11,20
2020-06-02T14:32:10Z,TRADE,chart,5,CHART,11,30
2020-06-02T14:32:20Z,TRADE,chart,6,CHART,11,30
CSV
for i in {10..59}; do echo "2020-06-02T15:$i:00Z,TRADE,chart,w$i,WIDE,$i.5,1"; done >>"$work/chart.csv"
start_node
exits 0 sluice send --address "$to" --csv "$work/chart.csv" --history --quiet
stop_node
LC_ALL=C exits 0 query --symbol CHART --bars 1m --format chart
expect "$(sed 's/ *$//' "$work/out")" "$(cat <<'DRAWN'
CHART  2020-06-02T14:30Z to 2020-06-02T14:32Z
  13.0 |#o
       |#o
       |#o
  12.4 |#o
       |#o
       |#o
  11.8 |#o
       |#o
       |#o
  11.2 |#o
       |#o#
       |#
  10.6 |#
       |#
       |#
  10.0 |#
volume |  #
       | ##
       |###
       +---
        14:30
DRAWN
)" "a chart in ASCII"
LC_ALL=C.UTF-8 COLUMNS=45 exits 0 query --symbol WIDE --bars 1m --format chart
says '└(─){25}$' # 50 bars, two in a column
[ "$(LC_ALL=C.UTF-8 wc -L <"$work/out")" -le 45 ] || fail "a chart is wider than the screen"
exits 2 query --symbol AAPL --format chart
done_with "a chart has a candle for each bar, and fits the screen"

# Page after page, each event once, in the order of time.
after=() pages=0
: >"$work/all"
while true; do
  exits 0 query "${day[@]}" --limit 1700 --json "${after[@]}"
  [ -s "$work/out" ] || break
  cat "$work/out" >>"$work/all"
  pages=$((pages + 1))
  after=(--after "$(tail -n 1 "$work/out" | "$python" -c 'import json, sys; print(json.load(sys.stdin)["ingestionId"])')")
done
expect "$pages" 4 "pages"
"$python" - "$work/all" <<'PY' || fail "pages miss something"
import json, sys
events = [json.loads(line) for line in open(sys.argv[1])]
assert [e["id"] for e in events] == [f"t{i}" for i in range(6000)], len(events)
PY
exits 0 query "${day[@]}" --order newest --limit 1
says 't5999 '
done_with "pages have each event once"

exits 0 query --from "2020-06-01 10:41" --to "2020-06-01 10:50" --format csv
says ",\"'=1\+1\"," # a spreadsheet shows it, and computes nothing
exits 0 query --symbol '=1+1' --json
says '"symbol":"=1\+1"'
done_with "text stays text"

refuses() { # refuses PATTERN OPTION...
  local pattern=$1
  shift
  exits 2 query "$@"
  says "$pattern"
  [ ! -s "$work/out" ] || fail "something was printed: $*"
}
refuses "the range ends .* before it begins" --from 10:05 --to 10:00
refuses "is no time" --from 25:00
refuses "minute, or a field like execution.account, not 'symbl'" --group-by symbl
refuses "give one of --count, --group-by and --bars" --count --bars 1m
refuses "'AAPL' has no option before it, like --symbol AAPL" AAPL
refuses "'price > 1' is neither a file nor a pattern" --where 'price > 1'
refuses "Is a directory" --where "$work"
refuses 'nearest one is "price"' --where '{"prise": [1]}'
refuses "no time zone" --time-zone Europe/Lundon
refuses "like 1-42-7" --after yesterday
refuses "no event type 'trad'" --type trad
refuses "bars are made of one type" --type orderbook --bars 1m
exits 1 query --after 1-999999-0
says 'is not in the log'
exits 1 query --where '{"price": [1]}' --scan-max 100
says 'ended by --scan-max after a look at 100 events'
exits 4 sluice query --dir "$work/nowhere"
exits 4 sluice query --dir "$work"
done_with "what cannot be is refused in one sentence"
