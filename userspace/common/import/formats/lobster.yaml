description: the executions in LOBSTER's message files
documentation: https://lobsterdata.com/info/DataStructure.php

input: csv
columns:
  - [time, type, order_id, size, price, direction]
  - [time, type, order_id, size, price, direction, participant]
header: optional
file: "{symbol}_{date}_*_message_*"
recognise:
  - file: "*_{date}_#*_#*_message_#*"
    header: [time, type, size, price, direction, ...]
  - file: "*_{date}_#*_#*_message_#*"
    when: { type: [1, 2, 3, 4, 5, 6, 7], direction: [1, -1] }

ids: content
rest: drop
fields:
  type: { value: trade }
  timestamp: { from: time, unit: s, date: $file.date, fixed_zone: America/New_York }
  symbol: $file.symbol
  venue: { value: XNAS }
  currency: { value: USD }
  price: { from: price, unit: 1e-4, whole_below: 1000000 }
  size: size
cases:
  - when: { type: [1, 2, 3] }
    skip: an order that is placed or cancelled
  - when: { type: 7 }
    skip: a trading halt
  # The direction is that of the order that was waiting.
  - when: { type: [4, 5] }
    fields:
      aggressor: { from: direction, values: { 1: sell, -1: buy } }
  # An auction has no aggressor.
  - when: { type: 6 }
