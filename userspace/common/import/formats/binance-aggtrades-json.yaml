description: the aggregate trades of Binance's REST API
documentation: https://developers.binance.com/docs/binance-spot-api-docs/rest-api/market-data-endpoints

file: "{symbol}-aggTrades-*"
recognise:
  when: { e: "", a: { exists: true }, f: { exists: true }, l: { exists: true }, T: { exists: true }, m: [true, false] }

ids: content
rest: drop
fields:
  type: { value: trade }
  timestamp: { from: T, unit: auto }
  symbol: $file.symbol
  price: p
  size: q
  trade_id: a
  sequence: a
  aggressor: { from: m, values: { true: sell, false: buy } }
cases:
  - when: { p: 0 }
    skip: a placeholder without a price
  - {}
