description: Kraken's files of time and sales
documentation: https://support.kraken.com/articles/360047543791

input: csv
columns: [time, price, volume]
header: optional
file: "{SYMBOL}.csv*"
# Three numbers could be anything, unless they have the decimals of Kraken's files. With eight
# in both columns, they could still be a bid and an ask.
recognise:
  - when:
      time: { like: ["1#########", "1#########.*"] }
      price: { like: ["*.#####", "*.######", "*.#######", "*.#########", "*.##########"] }
      volume: { like: "*.########" }
  - file: ["*kraken*", "*kraken*/*", "TimeAndSales*/*"]
    when: { time: { like: ["1#########", "1#########.*"] }, volume: { exists: true } }

ids: content
rest: drop
precision: round
fields:
  type: { value: trade }
  timestamp: { from: time, unit: s }
  symbol: $file.symbol
  price: price
  size: volume
