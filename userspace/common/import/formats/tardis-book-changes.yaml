description: Tardis's incremental_book_L2
documentation: https://docs.tardis.dev/downloadable-csv-files

input: csv
recognise:
  header: [exchange, symbol, timestamp, local_timestamp, is_snapshot, side, price, amount]

ids: content
in_order: true
rest: drop
precision: round
fields:
  type: { value: orderbook }
  timestamp: { from: timestamp, unit: us }
  symbol: symbol
  venue: exchange
  is_snapshot: is_snapshot
  # The rows of one message have the same local_timestamp.
  levels: { side: side, price: price, size: amount, same: local_timestamp }
