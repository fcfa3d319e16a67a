description: Kraken's files of bars (OHLCVT)
documentation: https://support.kraken.com/articles/360047124832

input: csv
columns: [time, open, high, low, close, volume, trades]
header: optional
file: "{symbol}_{minutes}.csv*"
recognise:
  file: ["*_1.csv*", "*_5.csv*", "*_15.csv*", "*_30.csv*", "*_60.csv*", "*_240.csv*", "*_720.csv*", "*_1440.csv*", kraken]
  when: { time: { like: "1########0" }, trades: { not: { like: "*.*" } } }

ids: content
rest: drop
precision: round
fields:
  type: { value: bar }
  timestamp: { from: time, unit: s }
  symbol: $file.symbol
  length:
    from: $file.minutes
    values: { 1: 1m, 5: 5m, 15: 15m, 30: 30m, 60: 1h, 240: 4h, 720: 12h, 1440: 1d }
    otherwise: ""
  open: open
  high: high
  low: low
  close: close
  volume: volume
  trades: trades
