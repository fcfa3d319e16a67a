description: OKX's files of trades
documentation: https://www.okx.com/historical-data

input: csv
recognise:
  header: [instrument_name, trade_id, side, price, size, created_time, ...]

ids: content
rest: drop
precision: round
fields:
  type: { value: trade }
  timestamp: { from: created_time, unit: ms }
  symbol: instrument_name
  price: price
  size: size
  trade_id: trade_id
  sequence: trade_id
  aggressor: { from: side, values: { buy: buy, sell: sell, BUY: buy, SELL: sell } }
