description: Databento's trades, mbo, mbp-1, mbp-10, cmbp-1, tbbo, tcbbo, bbo, cbbo and ohlcv, as CSV or DBN
documentation: https://databento.com/docs/schemas-and-data-formats

input: csv
recognise:
  - header: [ts_event, rtype, publisher_id, instrument_id, action, side, depth, price, size, ...]
  - header: [ts_event, rtype, publisher_id, instrument_id, open, high, low, close, volume, ...]
  - header: [ts_event, rtype, publisher_id, instrument_id, action, side, price, size, order_id, flags, ...]
  - header: [ts_event, rtype, publisher_id, instrument_id, flags, bid_px_00, ask_px_00, bid_sz_00, ask_sz_00, ...]
  # Statistics have a price and a quantity, and must not pass for a plain table of trades.
  - header: [ts_event, rtype, publisher_id, instrument_id, stat_type, ...]

ids: content
rest: drop
# A price is in billionths, unless it has a point. A spreadsheet drops the point of a whole one, so
# beside a time in words, a price of fewer than seven digits is taken as it is.
fields:
  timestamp: { from: ts_event, unit: ns }
  symbol: [symbol, $file.symbol, instrument_id]
  sequence: sequence
  venue: publisher_id
  bid_size: bid_sz_00
  ask_size: ask_sz_00
  bid_venue: { from: bid_pb_00, none: 0 }
  ask_venue: { from: ask_pb_00, none: 0 }
cases:
  - when: { rtype: [32, 33, 34, 35, 36] }
    fields:
      type: { value: bar }
      length: { from: rtype, values: { 32: 1s, 33: 1m, 34: 1h, 35: 1d, 36: 1d } }
      volume: volume
    cases:
      - when: { ts_event: { like: "*:*" }, close: { not: { like: "*#######" } } }
        fields: { open: open, high: high, low: low, close: close }
      - fields:
          open: { from: open, whole_unit: 1e-9 }
          high: { from: high, whole_unit: 1e-9 }
          low: { from: low, whole_unit: 1e-9 }
          close: { from: close, whole_unit: 1e-9 }

  # bbo and cbbo have the quote at ts_recv. Their ts_event, price and size are those of an earlier trade.
  - when: { rtype: [192, 193, 195, 196] }
    fields:
      type: { value: quote }
      timestamp: { from: ts_recv, unit: ns }
      bid_price: { from: bid_px_00, whole_unit: 1e-9 }
      ask_price: { from: ask_px_00, whole_unit: 1e-9 }

  - when: { rtype: 160 }
    also: true
    order: { action: action, side: side, id: order_id, flags: flags, instrument: instrument_id }
    fields: { type: { value: orderbook }, size: size }
    cases:
      # In a snapshot, ts_event is when the order was placed.
      - when: { flags: { bits: 32 } }
        fields: { timestamp: { from: ts_recv, unit: ns } }
        cases:
          - when: { price: ["", 9223372036854775807] }
          - fields: { price: { from: price, whole_unit: 1e-9 } }
      - when: { price: ["", 9223372036854775807] }
      - fields: { price: { from: price, whole_unit: 1e-9 } }

  # The row of a trade has the book as it was before, so the book comes first.
  - when: { rtype: [1, 177, 194] }
    also: true
    fields: { type: { value: quote } }
    cases:
      - when: { bid_sz_00: 0, ask_sz_00: 0 }
        fields: { bid_price: { value: 0 }, ask_price: { value: 0 } }
      - when: { ts_event: { like: "*:*" }, bid_px_00: { not: { like: "*#######" } }, ask_px_00: { not: { like: "*#######" } } }
        fields: { bid_price: bid_px_00, ask_price: ask_px_00 }
      - fields:
          bid_price: { from: bid_px_00, whole_unit: 1e-9 }
          ask_price: { from: ask_px_00, whole_unit: 1e-9 }
  - when: { rtype: 10 }
    also: true
    fields: { type: { value: orderbook }, is_snapshot: { value: true } }
    cases:
      - when: { ts_event: { like: "*:*" }, bid_px_00: { not: { like: "*#######" } }, ask_px_00: { not: { like: "*#######" } } }
        fields:
          bids: { price: "bid_px_{n}", size: "bid_sz_{n}", orders: "bid_ct_{n}" }
          asks: { price: "ask_px_{n}", size: "ask_sz_{n}", orders: "ask_ct_{n}" }
      - fields:
          bids: { price: { from: "bid_px_{n}", whole_unit: 1e-9 }, size: "bid_sz_{n}", orders: "bid_ct_{n}" }
          asks: { price: { from: "ask_px_{n}", whole_unit: 1e-9 }, size: "ask_sz_{n}", orders: "ask_ct_{n}" }
  - when: { rtype: [0, 1, 10, 160, 177, 194], action: T }
    fields:
      type: { value: trade }
      size: size
      aggressor: { from: side, values: { B: buy, A: sell, N: "" } }
    cases:
      - when: { ts_event: { like: "*:*" }, price: { not: { like: "*#######" } } }
        fields: { price: price }
      - fields: { price: { from: price, whole_unit: 1e-9 } }

  - { when: { rtype: 18 }, refuse: "Sluice does not read Databento's schema status" }
  - { when: { rtype: 19 }, refuse: "Sluice does not read Databento's schema definition" }
  - { when: { rtype: 20 }, refuse: "Sluice does not read Databento's schema imbalance" }
  - { when: { rtype: 24 }, refuse: "Sluice does not read Databento's schema statistics" }
