description: Kraken's streams (spot and futures) and REST answers
documentation: https://docs.kraken.com/api/docs/websocket-v2/trade

recognise:
  - when: { channel: [trade, ticker, book], type: [snapshot, update], "data[0].symbol": { exists: true } }
  - when: { feed: [trade, trade_snapshot, ticker, book, book_snapshot], product_id: { exists: true } }
  - when: { event: subscribed, feed: { exists: true }, product_ids: { exists: true } }
  - when: { method: subscribe, result.channel: { exists: true }, time_in: { exists: true } }
  - when: { channel: status, "data[0].api_version": { exists: true }, "data[0].system": { exists: true } }
  - when: { event: systemStatus, connectionID: { exists: true } }
  - when: { "[2]": [trade, spread], "[3]": { like: "*/*" } }
  - when: { error: { exists: true }, result: { exists: true }, jsonrpc: "" }

ids: content
in_order: true
rest: drop
precision: round
cases:
  - when: { channel: [trade, ticker, book] }
    each: data
    fields:
      timestamp: { from: timestamp, default: arrival }
      symbol: symbol
    cases:
      - when: { $.channel: trade }
        fields: { type: { value: trade }, price: price, size: qty, trade_id: trade_id, sequence: trade_id, aggressor: side }
      - when: { $.channel: ticker }
        fields: { type: { value: quote }, bid_price: bid, bid_size: bid_qty, ask_price: ask, ask_size: ask_qty }
      - fields:
          type: { value: orderbook }
          is_snapshot: { from: $.type, values: { snapshot: true, update: false } }
          bids: { from: bids, price: price, size: qty }
          asks: { from: asks, price: price, size: qty }

  - when: { feed: [trade, trade_snapshot, ticker, book, book_snapshot], event: "" }
    each: [trades, $]
    fields:
      timestamp: { from: [time, timestamp], unit: ms }
      symbol: product_id
      sequence: seq
    cases:
      - when: { feed: trade }
        fields: { type: { value: trade }, price: price, size: qty, trade_id: uid, aggressor: side }
      - when: { feed: ticker }
        fields: { type: { value: quote }, bid_price: bid, bid_size: bid_size, ask_price: ask, ask_size: ask_size }
      - when: { feed: book_snapshot }
        fields:
          type: { value: orderbook }
          is_snapshot: { value: true }
          bids: { from: bids, price: price, size: qty }
          asks: { from: asks, price: price, size: qty }
      - fields: { type: { value: orderbook }, levels: { side: side, price: price, size: qty, same: seq } }

  - when: { success: false }
    skip: an error message
  - when: { errorMessage: { exists: true } }
    skip: an error message
  - when: { event: { like: [error, alert, "*_failed"] } }
    skip: an error message
  - when: { channel: { exists: true } }
    skip: a message that is no trade, quote or order book
  - when: { feed: { exists: true } }
    skip: a message that is no trade, quote or order book
  - when: { method: { exists: true } }
    skip: the answer to a request
  - when: { event: { exists: true } }
    skip: the answer to a request

  # Version 1 of the spot streams
  - when: { "[2]": trade }
    each: "[1]"
    fields:
      type: { value: trade }
      timestamp: { from: "[2]", unit: s }
      symbol: "$[3]"
      price: "[0]"
      size: "[1]"
      aggressor: { from: "[3]", values: { b: buy, s: sell } }
  - when: { "[2]": spread }
    fields:
      type: { value: quote }
      timestamp: { from: "[1][2]", unit: s }
      symbol: "[3]"
      bid_price: "[1][0]"
      bid_size: "[1][3]"
      ask_price: "[1][1]"
      ask_size: "[1][4]"
  - when: { "[2]": { like: [ticker, "book-*", "ohlc-*"] } }
    skip: a message of version 1 that is no trade or spread
  - when: { "[3]": { like: "book-*" } }
    skip: a message of version 1 that is no trade or spread

  # A REST answer has its records under the name of their pair.
  - when: { result: { exists: true } }
    each: "result.*"
    fields:
      symbol: $key
    cases:
      - when: { "[3]": [b, s] }
        fields:
          type: { value: trade }
          timestamp: { from: "[2]", unit: s }
          price: "[0]"
          size: "[1]"
          aggressor: { from: "[3]", values: { b: buy, s: sell } }
          trade_id: "[6]"
          sequence: "[6]"
      - when: { "[7]": { exists: true } }
        fields:
          type: { value: bar }
          timestamp: { from: "[0]", unit: s }
          length: $file.length
          open: "[1]"
          high: "[2]"
          low: "[3]"
          close: "[4]"
          vwap: "[5]"
          volume: "[6]"
          trades: "[7]"
      - when: { bids: { exists: true } }
        fields:
          type: { value: orderbook }
          timestamp: { value: arrival }
          is_snapshot: { value: true }
          bids: { from: bids, price: "[0]", size: "[1]" }
          asks: { from: asks, price: "[0]", size: "[1]" }
