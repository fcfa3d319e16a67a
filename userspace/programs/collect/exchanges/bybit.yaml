# Bybit's linear contracts: https://bybit-exchange.github.io/docs/v5/websocket/public/orderbook
documented: 2026-07-24, Bybit's documentation
url: wss://stream.bybit.com/v5/public/linear
format: bybit
upper: true
suffix: _PERP
suffix_for: "*USDT"
subscribe: '{"op":"subscribe","args":[{topics}]}'
unsubscribe: '{"op":"unsubscribe","args":[{topics}]}'
topic: '"{channel}.{symbol}"'
topics_max: 50
ping: '{"op":"ping"}'

# It allows 600 requests in 5 seconds, and 500 connections in 5 minutes.
rest_url: https://api.bybit.com
rest_ms: 100
example: BTCUSDT
list: /v5/market/instruments-info?category=linear&limit=1000&cursor={cursor}
list_next: result.nextPageCursor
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

# After the first ticker, each one has only the members that have changed.
funding:
  channel: tickers
  symbol: data.symbol
  sparse: true
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { success: false }
        skip: an error message
      - when: { data.fundingRate: { exists: true } }
        fields:
          type: { value: funding }
          timestamp: { from: ts, unit: ms }
          symbol: data.symbol
          attributes.rate: data.fundingRate
          attributes.next_time: data.nextFundingTime
      - when: { type: { not: snapshot }, data.nextFundingTime: { not: [0, ""] } }
        fields:
          type: { value: funding }
          timestamp: { from: ts, unit: ms }
          symbol: data.symbol
          attributes.same_rate: { value: "yes" }
          attributes.next_time: data.nextFundingTime
      - skip: a message without a funding rate
mark_prices:
  channel: tickers
  symbol: data.symbol
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { success: false }
        skip: an error message
      - when: { data.markPrice: { exists: true } }
        fields:
          type: { value: mark_price }
          timestamp: { from: ts, unit: ms }
          symbol: data.symbol
          attributes.price: data.markPrice
      - skip: a message without a mark price
open_interest:
  channel: tickers
  symbol: data.symbol
  sparse: true
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { success: false }
        skip: an error message
      - when: { data.openInterest: { exists: true } }
        fields:
          type: { value: open_interest }
          timestamp: { from: ts, unit: ms }
          symbol: data.symbol
          attributes.size: data.openInterest
          attributes.unit: { value: both_sides }
      - skip: a message without open interest
# Bybit names the side of the position, which is the opposite of the order that closes it.
liquidations:
  channel: allLiquidation
  symbol: s
  sparse: true
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { success: false }
        skip: an error message
      - when: { topic: { like: "allLiquidation.*" } }
        each: data
        fields:
          type: { value: liquidation }
          timestamp: { from: T, unit: ms }
          symbol: s
          attributes.price: p
          attributes.size: v
          attributes.unit: { value: base }
          attributes.side: { from: S, values: { Buy: sell, Sell: buy } }
      - skip: a message without a liquidation
