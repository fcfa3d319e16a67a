description: HistData's minute bars of bids, in its generic ASCII form and for MetaTrader
documentation: https://www.histdata.com/f-a-q/data-files-detailed-specification/

input: csv
separator: ";"
columns:
  - [time, open, high, low, close, volume]
  - [day, time, open, high, low, close, volume]
header: optional
file: "DAT_*_{symbol}_M1_*"
# NinjaTrader and MetaTrader write the same rows, in other time zones.
recognise:
  file: ["DAT_ASCII_*_M1_*", "DAT_MT_*_M1_*", "*histdata*"]
  when: { time: { like: ["######## ####00", "*#:##"] }, volume: { exists: true } }

ids: content
rest: drop
fields:
  type: { value: bar }
  symbol: $file.symbol
  length: { value: 1m }
  open: open
  high: high
  low: low
  close: close
  # The column has no volumes.
  volume: { value: 0 }
# Eastern Standard Time, also in summer.
cases:
  - when: { day: { exists: true } }
    fields:
      timestamp: { from: time, date: day, fixed_zone: EST5 }
  - fields:
      timestamp: { from: time, fixed_zone: EST5 }
