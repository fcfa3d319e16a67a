description: the trade ticks of US equities in QuantConnect's LEAN, with prices in ten-thousandths
documentation: https://github.com/QuantConnect/Lean/blob/master/Data/equity/readme.md

input: csv
columns: [time, price, size, exchange, condition, suspicious]
header: optional
file: "{date}_{symbol}_Trade_Tick*"
recognise:
  file: "{date}_*_Trade_Tick*"
  when: { time: { like: "#*" }, suspicious: [0, 1] }

ids: content
rest: drop
fields:
  type: { value: trade }
  timestamp: { from: time, unit: ms, date: $file.date, fixed_zone: America/New_York }
  symbol: { from: $file.symbol, upper: true }
  price: { from: price, unit: 1e-4, whole_below: 100000 }
  size: size
  venue: exchange
  currency: { value: USD }
  # These are hexadecimal flags of LEAN's own, and no letters of the tape.
  attributes.condition: { from: condition, none: 0 }
  attributes.suspicious: { from: suspicious, values: { 0: "", 1: "true" } }
cases:
  # A few prices have a fraction of a ten-thousandth. Outside this folder, that rather shows another unit.
  - path: "equity/usa/*"
    fields:
      price: { from: price, unit: 1e-4, whole_below: 1000 }
  - path: ["cfd/*/tick", "crypto/*/tick", "cryptofuture/*/tick", "forex/*/tick", "future/*/tick", "futureoption/*/tick",
           "index/*/tick", "equity/india"]
    refuse: "its folder is that of another market in LEAN, with other units or times: send the file as a plain table, or if it has US equities, from their folders, equity/usa/*"
  - {}
