# Bybit's spot market: https://bybit-exchange.github.io/docs/v5/websocket/public/orderbook
documented: 2026-07-24, Bybit's documentation
url: wss://stream.bybit.com/v5/public/spot
format: bybit
upper: true
subscribe: '{"op":"subscribe","args":[{topics}]}'
unsubscribe: '{"op":"unsubscribe","args":[{topics}]}'
topic: '"{channel}.{symbol}"'
topics_max: 10 # the most that the spot market takes
ping: '{"op":"ping"}'

# It allows 600 requests in 5 seconds, and 500 connections in 5 minutes.
rest_url: https://api.bybit.com
rest_ms: 100
example: BTCUSDT
list: /v5/market/instruments-info?category=spot
list_each: result.list
list_symbol: symbol
list_when: status=Trading

trades:
  channel: publicTrade
# The ready format reads these as books, which would replace the deep ones.
quotes:
  channel: orderbook.1
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { success: false }
        skip: an error message
      - when: { topic: { not: { like: "orderbook.1.*" } } }
        skip: a message that is no quote
      - when: { type: snapshot }
        fields:
          type: { value: quote }
          timestamp: { from: ts, unit: ms }
          symbol: data.s
          sequence: data.u
        cases:
          - when: { "data.b[0]": { exists: false }, "data.a[0]": { exists: false } }
            fields: { bid_price: { value: 0 }, ask_price: { value: 0 } }
          - fields:
              bid_price: "data.b[0][0]"
              bid_size: "data.b[0][1]"
              ask_price: "data.a[0][0]"
              ask_size: "data.a[0][1]"
books:
  channel: orderbook.{depth}
  depth: 50
  numbered: true
