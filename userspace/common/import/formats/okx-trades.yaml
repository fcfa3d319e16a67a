description: OKX's files of trades
documentation: https://www.okx.com/historical-data

input: csv
# Older files have each name in Chinese, too, and the oldest ones have no header.
columns: [trade_id, side, size, price, created_time]
header: optional
file: ["{symbol}-trades-{date}*", "{symbol}-aggtrades-{date}*"]
recognise:
  - header: [instrument_name, trade_id, side, price, size, created_time, ...]
  - header: [trade_id/*, side/*, size/*, price/*, created_time/*, ...]
  - file: ["*-*-trades-{date}*", "*-*-aggtrades-{date}*", okx]
    when: { trade_id: { like: "#*" }, side: [buy, sell, BUY, SELL], created_time: { like: "1############" } }

ids: content
rest: drop
precision: round
fields:
  type: { value: trade }
  timestamp: { from: created_time, unit: ms }
  symbol: [instrument_name, $file.symbol]
  price: price
  size: size
  trade_id: trade_id
  sequence: trade_id
  aggressor: { from: side, values: { buy: buy, sell: sell, BUY: buy, SELL: sell } }
