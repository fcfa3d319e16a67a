description: daily bars as Yahoo Finance writes them
documentation: https://help.yahoo.com/kb/SLN2311.html

input: csv
file: "{SYMBOL}.csv*"
recognise:
  header: [Date, Open, High, Low, Close, Adj Close, Volume]

ids: content
rest: drop
precision: round
fields:
  type: { value: bar }
  timestamp: { from: Date, zone: UTC }
  symbol: $file.symbol
  length: { from: $file.length, default: 1d }
  open: Open
  high: High
  low: Low
  close: Close
  volume: { from: Volume, none: ["-1", "-1.0", "-", "null"], default: 0 }
  attributes.adj_close: Adj Close
cases:
  - when: { Close: ["null", ""] }
    skip: a day without prices
  - when: { Date: { like: ["* 00:00:00*", "*T00:00:00*", "* 0:00"] } }
  # Bars that begin within a day have the same header.
  - when: { Date: { like: "*:*" } }
    fields: { length: $file.length }
  - {}
