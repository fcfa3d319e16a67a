description: Coinbase Exchange and Advanced Trade, streams and REST answers
documentation: https://docs.cdp.coinbase.com/exchange/websocket-feed/channels

recognise:
  - when: { type: [match, last_match, ticker, snapshot, l2update], product_id: { exists: true } }
  - when: { type: subscriptions, "channels[0].product_ids": { exists: true } }
  - when: { type: heartbeat, product_id: { exists: true }, last_trade_id: { exists: true } }
  - when: { channel: [market_trades, l2_data, ticker, ticker_batch], events: { exists: true } }
  - when: { "trades[0].product_id": { exists: true }, "trades[0].trade_id": { exists: true } }
  - when: { pricebook.product_id: { exists: true } }
  - when: { "candles[0].start": { exists: true } }
  # Other exchanges' lists of trades look the same, but have the taker's side.
  - file: ["*coinbase*", "*coinbase*/*"]
    when: { trade_id: { exists: true }, side: [buy, sell], time: { exists: true } }

ids: content
in_order: true
rest: drop
fields:
  timestamp: { from: [time, $.timestamp], default: arrival }
  symbol: product_id
  price: price
  size: size
  trade_id: trade_id
  # The side of a trade is that of the order that was waiting.
  aggressor: { from: side, values: { buy: sell, sell: buy, BUY: sell, SELL: buy, UNKNOWN_ORDER_SIDE: "" } }
cases:
  - when: { type: [match, last_match] }
    fields: { type: { value: trade }, sequence: sequence }
  - when: { type: ticker }
    fields:
      type: { value: quote }
      sequence: sequence
      bid_price: best_bid
      bid_size: { from: best_bid_size, default: 0 }
      ask_price: best_ask
      ask_size: { from: best_ask_size, default: 0 }
  - when: { type: snapshot }
    fields: { type: { value: orderbook }, is_snapshot: { value: true }, bids: bids, asks: asks }
  - when: { type: l2update }
    fields:
      type: { value: orderbook }
      levels: { from: changes, side: "[0]", price: "[1]", size: "[2]" }
  - when: { type: error }
    skip: an error message
  - when: { type: { exists: true } }
    skip: a message that is no trade, quote or order book

  # Advanced Trade
  - when: { channel: market_trades }
    each: "events.*.trades"
    fields: { type: { value: trade } }
  - when: { channel: [ticker, ticker_batch] }
    each: "events.*.tickers"
    fields:
      type: { value: quote }
      bid_price: best_bid
      bid_size: best_bid_quantity
      ask_price: best_ask
      ask_size: best_ask_quantity
  - when: { channel: l2_data }
    each: events
    fields:
      type: { value: orderbook }
      is_snapshot: { from: type, values: { snapshot: true, update: false } }
      levels: { from: updates, side: side, price: price_level, size: new_quantity }
  - when: { channel: { exists: true } }
    skip: a message that is no trade, quote or order book

  # REST answers
  - when: { trades: { exists: true } }
    each: trades
    fields: { type: { value: trade } }
  - when: { trade_id: { exists: true }, side: { exists: true } }
    fields: { type: { value: trade }, symbol: [product_id, $file.symbol] }
  - when: { pricebook: { exists: true } }
    each: pricebook
    fields: { type: { value: orderbook }, is_snapshot: { value: true }, bids: bids, asks: asks }
  - when: { candles: { exists: true } }
    each: candles
    fields:
      type: { value: bar }
      timestamp: { from: start, unit: s }
      length: $file.length
      symbol: $file.symbol
      open: open
      high: high
      low: low
      close: close
      volume: volume
  - when: { "[5]": { exists: true }, "[6]": "" }
    fields:
      type: { value: bar }
      timestamp: { from: "[0]", unit: s }
      length: $file.length
      symbol: $file.symbol
      low: "[1]"
      high: "[2]"
      open: "[3]"
      close: "[4]"
      volume: "[5]"
