description: HistData's ticks in its generic ASCII form
documentation: https://www.histdata.com/f-a-q/data-files-detailed-specification/

input: csv
columns: [time, bid, ask, volume]
header: optional
file: "DAT_ASCII_{symbol}_T_*"
recognise:
  when: { time: { like: "######## #########" }, volume: 0 }

ids: content
rest: drop
fields:
  type: { value: quote }
  # Eastern Standard Time, also in summer.
  timestamp: { from: time, fixed_zone: EST5 }
  symbol: $file.symbol
  bid_price: bid
  ask_price: ask
