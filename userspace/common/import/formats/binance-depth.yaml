description: Binance's files of futures order books, with one level in each row
documentation: https://github.com/binance/binance-public-data

input: csv
recognise:
  header: [symbol, timestamp, side, update_type, price, qty, ...]

ids: content
rest: drop
fields:
  type: { value: orderbook }
  timestamp: { from: timestamp, unit: auto }
  symbol: symbol
  sequence: last_update_id
  # Rows of the type delta have a difference in place of a size, and are refused.
  is_snapshot: { from: update_type, values: { snap: true, set: false } }
  levels: { side: side, price: price, size: qty, same: [timestamp, last_update_id] }
