description: Polygon's streams and REST answers for stocks
documentation: https://polygon.io/docs/rest/stocks/trades-quotes/trades

recognise:
  - when: { ev: [T, Q, A, AM], sym: { exists: true } }
  - when: { ev: status, status: { exists: true }, message: { exists: true } }
  - when: { "results[0].sip_timestamp": { exists: true } }
  - when: { queryCount: { exists: true }, adjusted: [true, false] }

ids: content
rest: drop
precision: round
each: [results, $]
fields:
  timestamp: { from: [sip_timestamp, t], unit: auto }
  venue_timestamp: { from: participant_timestamp, unit: ns }
  symbol: [sym, T, $.ticker, $file.symbol]
  sequence: [sequence_number, q]
  # A trade
  price: [price, p]
  size: [size, s]
  venue: [exchange, x]
  trade_id: [id, i]
  # A quote
  bid_price: [bid_price, bp]
  bid_size: [bid_size, bs]
  bid_venue: [bid_exchange, bx]
  ask_price: [ask_price, ap]
  ask_size: [ask_size, as]
  ask_venue: [ask_exchange, ax]
  # A bar
  length: $file.length
  open: o
  high: h
  low: l
  close: c
  volume: v
  vwap: vw
  trades: n
cases:
  - when: { correction: [7, 8, 10, 11, 12] }
    skip: a trade that was cancelled, or the record of a cancel or correction
  - when: { ev: [A, AM] }
    fields: { type: { value: bar }, timestamp: { from: s, unit: ms }, length: { until: e, unit: ms } }
  - when: { ev: "", o: { exists: true }, T: "" }
    fields: { type: { value: bar } }
  # A side that is empty has no members.
  - when: { ev: Q, bp: "", ap: "" }
    fields: { type: { value: quote }, bid_price: { value: 0 }, bid_size: { value: 0 }, ask_price: { value: 0 }, ask_size: { value: 0 } }
  - when: { ev: "", bid_exchange: { exists: true }, bid_price: "", ask_price: "" }
    fields: { type: { value: quote }, bid_price: { value: 0 }, bid_size: { value: 0 }, ask_price: { value: 0 }, ask_size: { value: 0 } }
  - when: { ev: Q }
    fields: { type: { value: quote } }
  - when: { ev: "", bid_exchange: { exists: true } }
    fields: { type: { value: quote } }
  - when: { ev: status, status: { not: [connected, auth_success, success] } }
    skip: an error message
  - when: { ev: { not: [T, ""] } }
    skip: a message that is no trade, quote or aggregate
  - when: { o: "" }
    fields:
      type: { value: trade }
      conditions:
        from: [conditions, c]
        split: ","
        values: { 0: "@", 1: A, 2: W, 3: E, 4: B, 5: G, 6: "", 7: C, 8: "6", 9: X, 10: "4", 11: D, 12: T, 13: U,
                  14: F, 15: M, 16: Q, 17: O, 18: "5", 19: "6", 20: N, 21: H, 22: P, 23: K, 24: K, 25: O, 27: "1",
                  28: "5", 29: R, 30: L, 31: L, 32: Z, 33: Z, 34: S, 35: V, 36: Y, 37: I, 38: "9", 41: "", 52: V,
                  53: "7", 57: "", 58: "", 59: "", 60: "" }
        otherwise: "?"
