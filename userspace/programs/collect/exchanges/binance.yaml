# Binance's spot market: https://github.com/binance/binance-spot-api-docs
# Times are in microseconds, as in its daily files.
documented: 2026-07-21, Binance's documentation
url: wss://stream.binance.com:9443/stream?timeUnit=MICROSECOND
format: binance-stream
upper: true
subscribe: '{"method":"SUBSCRIBE","params":[{topics}],"id":1}'
unsubscribe: '{"method":"UNSUBSCRIBE","params":[{topics}],"id":1}'
topics_max: 50
send_ms: 500 # it allows 5 messages a second, pongs included
symbols_max: 500
renew_on: serverShutdown

# A request weighs up to 50, so one each second takes half of the 6,000 that a minute has.
rest_url: https://api.binance.com
rest_header: "X-MBX-TIME-UNIT: MICROSECOND"
probe: /api/v3/depth?symbol={symbol}&limit=5

connect_ms: 2000 # it allows 300 connections in 5 minutes
example: BTCUSDT
list: /api/v3/exchangeInfo?showPermissionSets=false&symbolStatus=TRADING
list_each: symbols
list_symbol: symbol
list_when: status=TRADING

trades:
  topic: '"{lower}@trade"'
  numbered: true
  latest: /api/v3/historicalTrades?symbol={symbol}&limit=1
  symbol: s
  number: t
  fill: /api/v3/historicalTrades?symbol={symbol}&fromId={first}&limit={count}
  fill_max: 1000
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
  ping_ms: 2000 # they have no times, so only pongs show how far they have arrived
books:
  topic: '"{lower}@depth@100ms"'
  snapshot: /api/v3/depth?symbol={symbol}&limit=1000
  numbered: true
  first: U
