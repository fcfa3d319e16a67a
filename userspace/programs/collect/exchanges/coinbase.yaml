# Coinbase Exchange: https://docs.cdp.coinbase.com/exchange/websocket-feed/channels
documented: 2026-08-22, the source of tardis-node
url: wss://ws-feed.exchange.coinbase.com
format: coinbase
upper: true
symbol: product_id
subscribe: '{"type":"subscribe","product_ids":[{topics}],"channels":["{channel}"]}'
unsubscribe: '{"type":"unsubscribe","product_ids":[{topics}],"channels":["{channel}"]}'
topic: '"{symbol}"'
topics_max: 50
confirm_ms: 20s
confirm_list: '"subscriptions"'
send_ms: 500
connect_burst: 18 # it allows a burst of 20 requests
rest_url: https://api.exchange.coinbase.com

example: BTC-USD
list: /products
list_symbol: id
list_when: status=online trading_disabled!=true

trades:
  channel: matches
  numbered: true
  latest: /products/{symbol}/trades?limit=1
  fill: /products/{symbol}/trades?after={next}&limit={count}
  fill_max: 1000
  # The ready format takes the stream's `sequence`, which counts orders too, and which REST lacks.
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { type: error }
        skip: an error message
      - when: { type: [match, last_match, ""] }
        fields:
          type: { value: trade }
          timestamp: time
          symbol: product_id
          price: price
          size: size
          trade_id: trade_id
          sequence: trade_id
          aggressor: { from: side, values: { buy: sell, sell: buy } }
      - skip: a message that is no trade
quotes:
  channel: ticker
  with_trades: true
# It has neither numbers nor checksums.
books:
  channel: level2_batch
  timed: true
  # A sound message may have the year 1, and a snapshot may have levels with negative sizes.
  mapping: |
    ids: content
    rest: drop
    fields:
      type: { value: orderbook }
      timestamp: { from: time, none: ["0001-01-01T00:00:00.000000Z", "0001-01-01T00:00:00Z"], default: arrival }
      symbol: product_id
    cases:
      - when: { type: error }
        skip: an error message
      - when: { type: snapshot }
        fields:
          is_snapshot: { value: true }
          bids: { from: bids, optional: true, price: "[0]", size: { from: "[1]", none: ["<0"], default: 0 } }
          asks: { from: asks, optional: true, price: "[0]", size: { from: "[1]", none: ["<0"], default: 0 } }
      - when: { type: l2update }
        fields: { levels: { from: changes, side: "[0]", price: "[1]", size: "[2]" } }
      - when: { type: { exists: true } }
        skip: a message that is no order book
