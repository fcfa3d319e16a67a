description: Polygon's flat files of minute and day aggregates
documentation: https://polygon.io/docs/flat-files/stocks/minute-aggregates

input: csv
file: ["{period}_aggs*/####/##/*", "{period}_aggs*/*", "{period}_aggs*"]
recognise:
  header: [ticker, volume, open, close, high, low, window_start, transactions]

ids: content
rest: drop
precision: round
fields:
  type: { value: bar }
  timestamp: { from: window_start, unit: ns }
  symbol: ticker
  length: { from: $file.period, values: { minute: 1m, day: 1d }, otherwise: "" }
  open: open
  high: high
  low: low
  close: close
  volume: volume
  trades: transactions
