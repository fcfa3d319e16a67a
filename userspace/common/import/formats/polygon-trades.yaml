description: Polygon's flat files of trades
documentation: https://polygon.io/docs/flat-files/stocks/trades

input: csv
recognise:
  - header: [ticker, conditions, correction, exchange, price, sip_timestamp, size, ...]
  - header: [ticker, conditions, exchange, id, participant_timestamp, price, size]

ids: content
rest: drop
precision: round
fields:
  type: { value: trade }
  timestamp: { from: [sip_timestamp, participant_timestamp], unit: ns }
  venue_timestamp: { from: participant_timestamp, unit: ns }
  symbol: ticker
  price: price
  size: size
  venue: exchange
  trade_id: id
  sequence: sequence_number
cases:
  # The numbers are those of the format taq-trades.
  - when: { correction: [7, 8, 10, 11, 12] }
    skip: a trade that was cancelled, or the record of a cancel or correction
  - when: { ticker: { like: "X:*" } }
    fields:
      aggressor: { from: conditions, values: { 1: sell, 2: buy }, otherwise: "" }
  - when: { ticker: { like: "O:*" } }
  # The conditions of stocks get their letters from the tape back.
  - fields:
      conditions:
        from: conditions
        split: ","
        values: { 0: "@", 1: A, 2: W, 3: E, 4: B, 5: G, 6: "", 7: C, 8: "6", 9: X, 10: "4", 11: D, 12: T, 13: U,
                  14: F, 15: M, 16: Q, 17: O, 18: "5", 19: "6", 20: N, 21: H, 22: P, 23: K, 24: K, 25: O, 27: "1",
                  28: "5", 29: R, 30: L, 31: L, 32: Z, 33: Z, 34: S, 35: V, 36: Y, 37: I, 38: "9", 41: "", 52: V,
                  53: "7", 57: "", 58: "", 59: "", 60: "" }
        otherwise: "?"
