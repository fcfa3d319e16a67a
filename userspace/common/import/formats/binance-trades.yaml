description: Binance's files of trades, spot and futures
documentation: https://github.com/binance/binance-public-data

input: csv
columns:
  - [id, price, qty, quote_qty, time, is_buyer_maker, is_best_match]
  - [id, price, qty, quote_qty, time, is_buyer_maker]
header: optional
file: "{symbol}-trades-*"
recognise:
  - header: [id, price, qty, quote_qty, time, is_buyer_maker]
  - header: [id, price, qty, base_qty, time, is_buyer_maker]
  - when: { id: { like: "#*" }, time: { like: "1############*" }, is_buyer_maker: [true, false] }

ids: content
rest: drop
fields:
  type: { value: trade }
  # Milliseconds, and in spot files from 2025 on microseconds.
  timestamp: { from: time, unit: auto }
  symbol: $file.symbol
  price: price
  size: qty
  trade_id: id
  sequence: id
  aggressor: { from: is_buyer_maker, values: { true: sell, false: buy } }
cases:
  - when: { price: 0 }
    skip: a placeholder without a price
  - {}
