description: Bybit's streams, REST answers and files of order books
documentation: https://bybit-exchange.github.io/docs/v5/websocket/public/orderbook

recognise:
  - when: { topic: { like: ["publicTrade.*", "orderbook.#*", "kline.*", "tickers.*"] }, ts: { exists: true } }
  - when: { op: subscribe, conn_id: { exists: true } }
  - when: { retCode: 0, result: { exists: true } }

ids: content
rest: drop
fields:
  aggressor: { from: [S, side], values: { Buy: buy, Sell: sell } }
cases:
  - when: { topic: { like: "publicTrade.*" } }
    each: data
    fields: { type: { value: trade }, timestamp: { from: T, unit: ms }, symbol: s, price: p, size: v, trade_id: i }
  - when: { topic: { like: "orderbook.#*" } }
    fields:
      type: { value: orderbook }
      timestamp: { from: ts, unit: ms }
      venue_timestamp: { from: cts, unit: ms }
      symbol: data.s
      sequence: data.u
      is_snapshot: { from: type, values: { snapshot: true, delta: false } }
      bids: { from: data.b, price: "[0]", size: "[1]" }
      asks: { from: data.a, price: "[0]", size: "[1]" }
  - when: { topic: { like: "kline.*" } }
    each: data
    cases:
      - when: { confirm: false }
        skip: a kline that is not closed yet
      - fields:
          type: { value: bar }
          timestamp: { from: start, unit: ms }
          length: { until: end, unit: ms }
          symbol: { from: $.topic, extract: "kline.*.{symbol}" }
          open: open
          high: high
          low: low
          close: close
          volume: volume
  - when: { topic: { exists: true } }
    skip: a message that is no trade, order book or kline
  - when: { success: false }
    skip: an error message
  - when: { success: true }
    skip: the answer to a request
  - when: { op: { exists: true } }
    skip: the answer to a request

  - when: { result.b: { exists: true } }
    each: result
    fields:
      type: { value: orderbook }
      timestamp: { from: ts, unit: ms }
      venue_timestamp: { from: cts, unit: ms }
      symbol: s
      sequence: u
      is_snapshot: { value: true }
      bids: b
      asks: a
  - when: { result.list: { exists: true } }
    each: result.list
    cases:
      - when: { execId: { exists: true } }
        fields:
          type: { value: trade }
          timestamp: { from: time, unit: ms }
          symbol: symbol
          price: price
          size: size
          trade_id: execId
      - when: { "[6]": { exists: true } }
        fields:
          type: { value: bar }
          timestamp: { from: "[0]", unit: ms }
          length: $file.length
          symbol: $.result.symbol
          open: "[1]"
          high: "[2]"
          low: "[3]"
          close: "[4]"
          volume: "[5]"
