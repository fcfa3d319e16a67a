description: the trade bars of US equities in QuantConnect's LEAN, with prices in ten-thousandths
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
  open: { from: open, unit: 1e-4, whole_below: 1000000 }
  high: { from: high, unit: 1e-4, whole_below: 1000000 }
  low: { from: low, unit: 1e-4, whole_below: 1000000 }
  close: { from: close, unit: 1e-4, whole_below: 1000000 }
  volume: volume
  currency: { value: USD }
cases:
  - when: { time: { like: "#*" }, $.time: { not: { like: ["*000", "*:*", "0", "*000.0", "0.0"] } } }
    refuse: "the time is no whole second in milliseconds, as this format counts it: send the file as a plain table"
  # A few prices have a fraction of a ten-thousandth. Outside this folder, that rather shows another unit.
  - path: "equity/usa/*"
    fields:
      open: { from: open, unit: 1e-4, whole_below: 1000 }
      high: { from: high, unit: 1e-4, whole_below: 1000 }
      low: { from: low, unit: 1e-4, whole_below: 1000 }
      close: { from: close, unit: 1e-4, whole_below: 1000 }
    cases:
      - when: { time: { like: "*:*" } }
        fields:
          timestamp: { from: time, fixed_zone: America/New_York }
      - fields:
          timestamp: { from: time, unit: ms, date: $file.date, fixed_zone: America/New_York }
  - path: ["cfd/*/second", "cfd/*/minute", "cfd/*/hour", "cfd/*/daily", "crypto/*/second", "crypto/*/minute",
           "crypto/*/hour", "crypto/*/daily", "cryptofuture/*/second", "cryptofuture/*/minute", "cryptofuture/*/hour",
           "cryptofuture/*/daily", "forex/*/second", "forex/*/minute", "forex/*/hour", "forex/*/daily",
           "future/*/second", "future/*/minute", "future/*/hour", "future/*/daily", "futureoption/*/second",
           "futureoption/*/minute", "futureoption/*/hour", "futureoption/*/daily", "index/*/second", "index/*/minute",
           "index/*/hour", "index/*/daily", "equity/india"]
    refuse: "its folder is that of another market in LEAN, with other units or times: send the file as a plain table, or if it has US equities, from their folders, equity/usa/*"
  - when: { time: { like: "*:*" } }
    fields:
      timestamp: { from: time, fixed_zone: America/New_York }
  - fields:
      timestamp: { from: time, unit: ms, date: $file.date, fixed_zone: America/New_York }
