description: bars as Stooq writes them, for one symbol or in its bulk files
documentation: https://stooq.com/db/h/

input: csv
file: ["{symbol}_d.csv*", "{symbol}_w.csv*", "{symbol}_m.csv*"]
recognise:
  - header: [<TICKER>, <PER>, <DATE>, <TIME>, <OPEN>, <HIGH>, <LOW>, <CLOSE>, <VOL>, <OPENINT>]
  - header: [Date, Open, High, Low, Close, Volume]
    file: ["*_d.csv*", "*_w.csv*", "*_m.csv*", "*stooq*"]
  - header: [Date, Open, High, Low, Close]
    file: ["*_d.csv*", "*_w.csv*", "*_m.csv*", "*stooq*"]

ids: content
rest: drop
precision: round
fields:
  type: { value: bar }
  symbol: { from: [<TICKER>, $file.symbol], upper: true }
  open: [<OPEN>, Open]
  high: [<HIGH>, High]
  low: [<LOW>, Low]
  close: [<CLOSE>, Close]
  volume: { from: [<VOL>, Volume], none: ["-1", "-1.0", "-"], default: 0 }
cases:
  - when: { <PER>: [D, ""] }
    fields:
      timestamp: { from: [<DATE>, Date], zone: UTC }
      length: { from: $file.length, default: 1d }
