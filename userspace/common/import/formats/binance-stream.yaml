description: Binance's WebSocket streams of trades, quotes, order books and klines
documentation: https://developers.binance.com/docs/binance-spot-api-docs/web-socket-streams

recognise:
  - when: { e: [trade, aggTrade, kline, depthUpdate, bookTicker], E: { exists: true }, s: { exists: true } }
  - when: { stream: { like: "*@*" }, data: { exists: true } }
  - when: { u: { exists: true }, s: { exists: true }, b: { exists: true }, B: { exists: true }, A: { exists: true } }

ids: content
in_order: true
rest: drop
# Combined streams have each message in `data`.
each: [data, $]
fields:
  symbol: s
cases:
  # Futures number these like trades. ADL is the automatic closing of positions.
  - when: { e: [trade, aggTrade], X: [INSURANCE_FUND, ADL] }
    skip: a transfer outside the order book
  - when: { e: [trade, aggTrade], p: 0 }
    skip: a placeholder without a price
  - when: { e: [trade, aggTrade], X: NA }
    skip: a placeholder without a price
  - when: { e: [trade, aggTrade] }
    fields:
      type: { value: trade }
      timestamp: { from: T, unit: auto }
      price: p
      size: q
      trade_id: [t, a]
      sequence: [t, a]
      aggressor: { from: m, values: { true: sell, false: buy } }

  - when: { e: kline, k.x: false }
    skip: a kline that is not closed yet
  - when: { e: kline }
    fields:
      type: { value: bar }
      timestamp: { from: k.t, unit: auto }
      length: k.i
      open: k.o
      high: k.h
      low: k.l
      close: k.c
      volume: k.v
      trades: k.n

  # The partial depth of futures looks like their changes, but for the name of its stream.
  - when: { e: depthUpdate, $.stream: { like: "*@depth#*" } }
    fields:
      type: { value: orderbook }
      timestamp: { from: E, unit: auto }
      sequence: u
      is_snapshot: { value: true }
      bids: b
      asks: a
  - when: { e: depthUpdate }
    fields:
      type: { value: orderbook }
      timestamp: { from: E, unit: auto }
      sequence: u
      bids: b
      asks: a

  # Spot's partial depth, and a snapshot of the REST API. The latter needs --symbol.
  - when: { lastUpdateId: { exists: true } }
    fields:
      type: { value: orderbook }
      timestamp: { from: E, unit: auto, default: arrival }
      sequence: lastUpdateId
      is_snapshot: { value: true }
      bids: bids
      asks: asks
    cases:
      - when: { $.stream: { exists: true } }
        fields:
          symbol: { from: $.stream, extract: "{symbol}@*", upper: true }
          id: { digest: [$.stream, lastUpdateId] }
      - fields:
          symbol: [s, $file.symbol]

  - when: { e: [bookTicker, ""], u: { exists: true }, B: { exists: true } }
    fields:
      type: { value: quote }
      id: { digest: [s, u] }
      timestamp: { from: [T, E], unit: auto, default: arrival }
      sequence: u
      bid_price: b
      bid_size: B
      ask_price: a
      ask_size: A

  - when: { error: { exists: true } }
    skip: an error message
  - when: { code: { like: "#*" }, msg: { exists: true } }
    skip: an error message
  - when: { e: { exists: true } }
    skip: a message that is no trade, quote, order book or kline
  - when: { e: "", id: { exists: true }, price: { exists: false } }
    skip: the answer to a request
