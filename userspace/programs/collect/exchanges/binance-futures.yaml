# Binance's USD-margined futures: https://developers.binance.com/docs/derivatives
documented: 2026-08-22, the source of tardis-node
url: wss://fstream.binance.com/public/stream
format: binance-stream
upper: true
suffix: _PERP
suffix_for: "!*_*" # a future with a date, like BTCUSDT_240329, has no namesake in the spot market
subscribe: '{"method":"SUBSCRIBE","params":[{topics}],"id":1}'
unsubscribe: '{"method":"UNSUBSCRIBE","params":[{topics}],"id":1}'
topics_max: 50
renew_on: serverShutdown # as in the spot market

# A request weighs up to 20, so one each second takes half of the 2,400 that a minute has.
rest_url: https://fapi.binance.com
probe: /fapi/v1/depth?symbol={symbol}&limit=5

example: BTCUSDT
list: /fapi/v1/exchangeInfo
list_each: symbols
list_symbol: symbol
list_when: status=TRADING

# Trades before the last 1,000 need an API key, so they are left to the daily files.
trades:
  topic: '"{lower}@trade"'
  numbered: true
  latest: /fapi/v1/trades?symbol={symbol}&limit=1
  symbol: s
  number: t
  fill: /fapi/v1/trades?symbol={symbol}&limit=1000
  fill_max: 5000000 # one request for a gap of any size
  fill_recent: 1000
  fill_skips: true # transfers to the insurance fund have numbers, too
  fill_number: id
  fill_mapping: |
    ids: content
    rest: drop
    fields:
      type: { value: trade }
      timestamp: { from: time, unit: auto }
      price: price
      size: qty
      trade_id: id
      sequence: id
      aggressor: { from: isBuyerMaker, values: { true: sell, false: buy } }
    cases:
      - when: { price: 0 }
        skip: a placeholder without a price
      - {}
quotes:
  topic: '"{lower}@bookTicker"'
books:
  topic: '"{lower}@depth@100ms"'
  snapshot: /fapi/v1/depth?symbol={symbol}&limit=1000
  numbered: true
  previous: pu

# These streams are on another path than trades, quotes and books.
funding:
  url: wss://fstream.binance.com/market/stream
  topic: '"{lower}@markPrice@1s"'
  symbol: s
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { error: { exists: true } }
        skip: an error message
      - when: { code: { exists: true }, msg: { exists: true } }
        skip: an error message
      - when: { e: markPriceUpdate, r: { exists: true }, T: { not: 0 } }
        fields:
          type: { value: funding }
          timestamp: { from: E, unit: ms }
          symbol: s
          attributes.rate: r
          attributes.next_time: T
      - skip: a message without a funding rate
mark_prices:
  url: wss://fstream.binance.com/market/stream
  topic: '"{lower}@markPrice@1s"'
  symbol: s
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { error: { exists: true } }
        skip: an error message
      - when: { code: { exists: true }, msg: { exists: true } }
        skip: an error message
      - when: { e: markPriceUpdate }
        fields:
          type: { value: mark_price }
          timestamp: { from: E, unit: ms }
          symbol: s
          attributes.price: p
      - skip: a message without a mark price
liquidations:
  url: wss://fstream.binance.com/market/stream
  topic: '"{lower}@forceOrder"'
  symbol: o.s
  sparse: true
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { error: { exists: true } }
        skip: an error message
      - when: { code: { exists: true }, msg: { exists: true } }
        skip: an error message
      - when: { e: forceOrder, o.z: { not: 0 } }
        fields:
          type: { value: liquidation }
          timestamp: { from: o.T, unit: ms }
          symbol: o.s
          attributes.price: o.ap
          attributes.size: o.z
          attributes.unit: { value: base }
          attributes.side: { from: o.S, values: { BUY: buy, SELL: sell } }
      - skip: a message without a liquidation
open_interest:
  poll: /fapi/v1/openInterest?symbol={symbol}
  poll_pause_ms: 50 # it weighs 1
  mapping: |
    ids: content
    rest: drop
    fields:
      type: { value: open_interest }
      timestamp: { from: time, unit: ms }
      symbol: symbol
      attributes.size: openInterest
      attributes.unit: { value: base }
