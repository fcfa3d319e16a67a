# Coinbase Exchange: https://docs.cdp.coinbase.com/exchange/websocket-feed/channels
url: wss://ws-feed.exchange.coinbase.com
format: coinbase
upper: true
subscribe: '{"type":"subscribe","product_ids":["{symbol}"],"channels":["{topics}"]}'
send_ms: 500
rest_url: https://api.exchange.coinbase.com

trades:
  topic: matches
  numbered: true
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
  topic: ticker
# It has neither numbers nor checksums.
books:
  topic: level2_batch
