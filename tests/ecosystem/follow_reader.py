"""follow_reader.py ADDRESS OPTIONS - follows a query with the Python package, and prints as `sluice query` does."""
import json
import sys

import sluice

NAMES = {"from": "start", "bars": "length"}
options = {NAMES.get(name, name): value for name, value in json.loads(sys.argv[2]).items()}
client = sluice.Client(sys.argv[1])
answer = client.bars(**options, follow=True) if "length" in options else client.query(**options, follow=True)
assert isinstance(answer, sluice.Following)
TIME = "%Y-%m-%dT%H:%MZ" if options.get("length") == "1m" else "%Y-%m-%dT%H:%M:%SZ"
while True:
    try:
        for frame in answer.iter_polars(exact=False):
            assert len(frame) or answer.is_live
            rows = frame.with_columns(frame["time"].dt.strftime(TIME)) if "time" in frame else frame
            print(rows.drop("raw", strict=False).write_ndjson(), end="", flush=True)
    except sluice.WithdrawalError as e:
        assert e.position == answer.position and "withdrawal %d " % e.number in str(e)
        print(e, file=sys.stderr, flush=True)
    except (sluice.RollbackError, sluice.RetentionError) as e:
        assert isinstance(e, sluice.RollbackError) == ("failover" in str(e)) and (e.position or None) == answer.position
        sys.exit("%s --after %s" % (e, e.position) if e.position else str(e))
