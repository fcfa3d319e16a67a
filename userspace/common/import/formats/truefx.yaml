description: TrueFX's monthly files of quotes
documentation: https://www.truefx.com/truefx-historical-downloads/

input: csv
columns: [pair, time, bid, ask]
header: optional
recognise:
  when: { pair: { like: "*/*" }, time: { like: "######## ##:##:##*" }, ask: { exists: true } }

ids: content
rest: drop
fields:
  type: { value: quote }
  timestamp: { from: time, fixed_zone: UTC }
  symbol: pair
  bid_price: bid
  ask_price: ask
