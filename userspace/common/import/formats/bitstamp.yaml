description: Bitstamp's streams and REST answers
documentation: https://www.bitstamp.net/websocket/v2/

recognise:
  - when: { channel: { like: ["live_trades_*", "order_book_*", "diff_order_book_*"] }, event: { exists: true } }
  - when: { tid: { exists: true }, date: { exists: true }, amount: { exists: true }, type: [0, 1] }
  - when: { microtimestamp: { exists: true }, bids: { exists: true } }
  - when: { data.pair: { exists: true }, data.ohlc: { exists: true } }

ids: content
rest: drop
fields:
  aggressor: { from: type, values: { 0: buy, 1: sell } }
cases:
  - when: { event: trade }
    each: data
    fields:
      type: { value: trade }
      timestamp: { from: microtimestamp, unit: us }
      symbol: { from: $.channel, extract: "live_trades_{symbol}", upper: true }
      price: [price_str, price]
      size: [amount_str, amount]
      trade_id: id
      sequence: id
  - when: { event: data, channel: { like: ["order_book_*", "diff_order_book_*"] } }
    each: data
    fields:
      type: { value: orderbook }
      timestamp: { from: microtimestamp, unit: us }
      symbol: { from: $.channel, extract: "*order_book_{symbol}", upper: true }
      bids: bids
      asks: asks
    cases:
      - when: { $.channel: { like: "diff_*" } }
      - fields: { is_snapshot: { value: true } }
  - when: { event: "bts:error" }
    skip: an error message
  - when: { event: { exists: true } }
    skip: a message that is no trade or order book

  - when: { tid: { exists: true } }
    fields:
      type: { value: trade }
      timestamp: { from: date, unit: s }
      symbol: $file.symbol
      price: price
      size: amount
      trade_id: tid
      sequence: tid
  - when: { bids: { exists: true } }
    fields:
      type: { value: orderbook }
      timestamp: { from: microtimestamp, unit: us }
      symbol: $file.symbol
      is_snapshot: { value: true }
      bids: bids
      asks: asks
  - when: { data.ohlc: { exists: true } }
    each: data.ohlc
    fields:
      type: { value: bar }
      timestamp: { from: timestamp, unit: s }
      length: $file.length
      symbol: $.data.pair
      open: open
      high: high
      low: low
      close: close
      volume: volume
