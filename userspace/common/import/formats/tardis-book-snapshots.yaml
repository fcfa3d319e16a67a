description: Tardis's book_snapshot_5 and book_snapshot_25
documentation: https://docs.tardis.dev/downloadable-csv-files

input: csv
recognise:
  header: [exchange, symbol, timestamp, local_timestamp, "asks[0].price", "bids[0].amount", ...]

ids: content
rest: drop
precision: round
fields:
  type: { value: orderbook }
  timestamp: { from: timestamp, unit: us }
  symbol: symbol
  venue: exchange
  is_snapshot: { value: true }
  bids: { price: "bids[{n}].price", size: "bids[{n}].amount" }
  asks: { price: "asks[{n}].price", size: "asks[{n}].amount" }
