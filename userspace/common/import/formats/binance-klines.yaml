description: Binance's files of klines, spot and futures
documentation: https://github.com/binance/binance-public-data

input: csv
columns: [open_time, open, high, low, close, volume, close_time, quote_volume, count,
          taker_buy_volume, taker_buy_quote_volume, ignore]
header: optional
file: "{symbol}-{interval}-####-##*"
recognise:
  - header: [open_time, open, high, low, close, volume, close_time, quote_volume, count, ...]
  - when: { open_time: { like: "1#########000*" }, close_time: { like: "1#########999*" } }

ids: content
rest: drop
fields:
  type: { value: bar }
  timestamp: { from: open_time, unit: auto }
  symbol: $file.symbol
  open: open
  high: high
  low: low
  close: close
  volume: volume
  trades: count
cases:
  # The last kline before an outage ends early, so the file's name is the better guide.
  - when: { $file.interval: { like: "#*" } }
    fields:
      length: $file.interval
  - fields:
      length: { until: close_time, unit: auto }
