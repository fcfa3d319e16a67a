description: Tardis's trades
documentation: https://docs.tardis.dev/downloadable-csv-files

input: csv
recognise:
  header: [exchange, symbol, timestamp, local_timestamp, id, side, price, amount]

ids: content
rest: drop
precision: round
fields:
  type: { value: trade }
  timestamp: { from: timestamp, unit: us }
  symbol: symbol
  venue: exchange
  price: price
  size: amount
  trade_id: id
  aggressor: { from: side, none: unknown }
