description: the trade bars of US equities in QuantConnect's LEAN, from seconds to days
documentation: https://github.com/QuantConnect/Lean/blob/master/Data/equity/readme.md

input: csv
columns: [time, open, high, low, close, volume]
header: optional
file:
  - "{date}_{symbol}_{resolution}_trade*"
  - "equity/usa/{resolution}/*.zip/{symbol}.csv"
  - "equity/usa/{resolution}/{symbol}.csv"
# Other markets have the same names, but their prices are not in ten-thousandths.
recognise:
  - file: ["equity/usa/*/*/*.zip/{date}_*_second_trade*", "equity/usa/*/*/{date}_*_second_trade*",
           "equity/usa/*/*/*.zip/{date}_*_minute_trade*", "equity/usa/*/*/{date}_*_minute_trade*"]
    when: { time: { like: "#*" } }
  - file: ["equity/usa/*/*.zip/*", "equity/usa/*/*"]
    when: { time: { like: "{date} ##:##" } }

ids: content
rest: drop
fields:
  type: { value: bar }
  symbol: { from: $file.symbol, upper: true }
  length: { from: $file.resolution, values: { second: 1s, minute: 1m, hour: 1h, daily: 1d } }
  open: { from: open, unit: 1e-4 }
  high: { from: high, unit: 1e-4 }
  low: { from: low, unit: 1e-4 }
  close: { from: close, unit: 1e-4 }
  volume: volume
  currency: { value: USD }
cases:
  - when: { time: { like: "*:*" } }
    fields:
      timestamp: { from: time, fixed_zone: America/New_York }
  - fields:
      timestamp: { from: time, unit: ms, date: $file.date, fixed_zone: America/New_York }
