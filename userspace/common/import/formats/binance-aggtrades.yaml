description: Binance's files of aggregate trades, spot and futures
documentation: https://github.com/binance/binance-public-data

input: csv
columns:
  - [agg_trade_id, price, quantity, first_trade_id, last_trade_id, transact_time, is_buyer_maker, is_best_match]
  - [agg_trade_id, price, quantity, first_trade_id, last_trade_id, transact_time, is_buyer_maker]
header: optional
file: "{symbol}-aggTrades-*"
recognise:
  - header: [agg_trade_id, price, quantity, first_trade_id, last_trade_id, transact_time, is_buyer_maker, ...]
  - when:
      agg_trade_id: { like: "#*" }
      transact_time: { like: "1############*" }
      is_buyer_maker: [true, false]

ids: content
rest: drop
fields:
  type: { value: trade }
  timestamp: { from: transact_time, unit: auto }
  symbol: $file.symbol
  price: price
  size: quantity
  trade_id: agg_trade_id
  sequence: agg_trade_id
  aggressor: { from: is_buyer_maker, values: { true: sell, false: buy } }
cases:
  - when: { price: 0 }
    skip: a placeholder without a price
  - {}
