description: the quote ticks of US equities in QuantConnect's LEAN, with prices in ten-thousandths
documentation: https://github.com/QuantConnect/Lean/blob/master/Data/equity/readme.md

input: csv
columns: [time, bid, bid_size, ask, ask_size, exchange, condition, suspicious]
header: optional
file: "{date}_{symbol}_Quote_Tick*"
recognise:
  file: "{date}_*_Quote_Tick*"
  when: { time: { like: "#*" }, suspicious: [0, 1] }

ids: content
rest: drop
fields:
  type: { value: quote }
  timestamp: { from: time, unit: ms, date: $file.date, fixed_zone: America/New_York }
  symbol: { from: $file.symbol, upper: true }
  currency: { value: USD }
  attributes.condition: { from: condition, none: 0 }
  attributes.suspicious: { from: suspicious, values: { 0: "", 1: "true" } }
  # A row has one side, and zeros for the other one, which stays as it was.
  bid_price: { from: bid, unit: 1e-4, whole_below: 100000, none: 0, empty: unchanged }
  bid_size: { from: bid_size, none: 0, empty: unchanged }
  ask_price: { from: ask, unit: 1e-4, whole_below: 100000, none: 0, empty: unchanged }
  ask_size: { from: ask_size, none: 0, empty: unchanged }
cases:
  # A row of zeros clears both sides, also for the rows after it.
  - when: { bid: 0, ask: 0 }
    fields:
      bid_price: { from: bid, empty: unchanged }
      bid_size: { from: bid, empty: unchanged }
      ask_price: { from: ask, empty: unchanged }
      ask_size: { from: ask, empty: unchanged }
  # A few prices have a fraction of a ten-thousandth. Outside this folder, that rather shows another unit.
  - path: "equity/usa/*"
    fields:
      bid_price: { from: bid, unit: 1e-4, whole_below: 1000, none: 0, empty: unchanged }
      ask_price: { from: ask, unit: 1e-4, whole_below: 1000, none: 0, empty: unchanged }
    cases:
      - { when: { ask: 0 }, fields: { bid_venue: exchange } }
      - { when: { bid: 0 }, fields: { ask_venue: exchange } }
      - fields: { bid_venue: exchange, ask_venue: exchange }
  - path: ["cfd/*/tick", "crypto/*/tick", "cryptofuture/*/tick", "forex/*/tick", "future/*/tick", "futureoption/*/tick",
           "index/*/tick", "equity/india"]
    refuse: "its folder is that of another market in LEAN, with other units or times: send the file as a plain table, or if it has US equities, from their folders, equity/usa/*"
  - { when: { ask: 0 }, fields: { bid_venue: exchange } }
  - { when: { bid: 0 }, fields: { ask_venue: exchange } }
  - fields: { bid_venue: exchange, ask_venue: exchange }
