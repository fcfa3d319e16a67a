description: Tardis's quotes and book_ticker
documentation: https://docs.tardis.dev/downloadable-csv-files

input: csv
recognise:
  header: [exchange, symbol, timestamp, local_timestamp, ask_amount, ask_price, bid_price, bid_amount]

ids: content
rest: drop
precision: round
fields:
  type: { value: quote }
  timestamp: { from: timestamp, unit: us }
  symbol: symbol
  bid_venue: exchange
  ask_venue: exchange
  bid_price: bid_price
  bid_size: bid_amount
  ask_price: ask_price
  ask_size: ask_amount
