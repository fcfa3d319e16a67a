description: Alpaca's REST answers and streams of trades, quotes, bars and order books
documentation: https://docs.alpaca.markets/docs/real-time-stock-pricing-data

recognise:
  - when: { T: [t, q, b, d, o], S: { exists: true }, t: { like: "{date}T*" } }
  - when: { T: success, msg: [connected, authenticated] }
  - when: { "trades[0].t": { like: "{date}T*" }, "trades[0].p": { exists: true } }
  - when: { "quotes[0].t": { like: "{date}T*" }, "quotes[0].bp": { exists: true } }
  - when: { "bars[0].t": { like: "{date}T*" }, "bars[0].vw": { exists: true } }
  # An object with a list for each symbol.
  - when: { trades: { exists: true }, $.trades: { not: { like: "*" } }, "trades[0]": "", type: "" }
  - when: { quotes: { exists: true }, $.quotes: { not: { like: "*" } }, "quotes[0]": "", type: "" }
  - when: { bars: { exists: true }, $.bars: { not: { like: "*" } }, "bars[0]": "", type: "" }

ids: content
rest: drop
precision: round
each: ["trades.*", "quotes.*", "bars.*", trade, quote, bar, $]
fields:
  timestamp: t
  symbol: [S, $.symbol, $key, $file.symbol]
  venue: x
  conditions: { from: c, split: ",", trim: false }
cases:
  - when: { T: [t, ""], p: { exists: true }, u: [canceled, incorrect] }
    skip: a trade that was cancelled or corrected
  - when: { T: [t, ""], p: { exists: true } }
    fields:
      type: { value: trade }
      price: p
      size: s
      trade_id: i
      aggressor: { from: tks, values: { B: buy, S: sell } }
  - when: { T: x }
    fields: { type: { value: trade }, cancels: i }
  - when: { T: c }
    fields:
      type: { value: trade }
      corrects: oi
      trade_id: ci
      price: cp
      size: cs
      conditions: { from: cc, split: ",", trim: false }
  - when: { T: [q, ""], bp: { exists: true } }
    fields: { type: { value: quote }, bid_price: bp, bid_size: bs, bid_venue: bx, ask_price: ap, ask_size: as, ask_venue: ax }
  - when: { T: [b, ""], o: { exists: true } }
    fields:
      type: { value: bar }
      length: { from: T, values: { b: 1m } }
      open: o
      high: h
      low: l
      close: c
      volume: v
      trades: n
      vwap: vw
  - when: { T: o }
    fields:
      type: { value: orderbook }
      is_snapshot: r
      bids: { from: b, price: p, size: s }
      asks: { from: a, price: p, size: s }
  - when: { T: error }
    skip: an error message
  - when: { T: { exists: true } }
    skip: a message that is no trade, quote, minute bar or order book
