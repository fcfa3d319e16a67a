description: ticks as MetaTrader 5 exports them, in the broker's time zone
documentation: https://www.metatrader5.com/en/terminal/help/trading_advanced/custom_instruments

input: csv
separator: tab
file: ["{symbol}_############_############.*", "{symbol}_############.*"]
recognise:
  - header: [<DATE>, <TIME>, <BID>, <ASK>, <LAST>, <VOLUME>, <FLAGS>]
  - header: [<DATE>, <TIME>, <BID>, <ASK>, <LAST>, <VOLUME>]

ids: content
rest: drop
fields:
  timestamp: { from: <TIME>, date: <DATE> }
  symbol: $file.symbol
  bid_price: { from: <BID>, empty: unchanged }
  ask_price: { from: <ASK>, empty: unchanged }
  price: { from: <LAST>, empty: unchanged }
  size: <VOLUME>
  # With both bits, the exchange has not said which side it was.
  aggressor: { from: <FLAGS>, bits: { 32: buy, 64: sell }, optional: true }
# A row may be both a quote and a trade.
cases:
  - when: { <BID>: { exists: true } }
    fields:
      type: { value: quote }
    also: true
  - when: { <BID>: "", <ASK>: { exists: true } }
    fields:
      type: { value: quote }
    also: true
  - when: { <VOLUME>: { not: ["", 0] } }
    fields:
      type: { value: trade }
  - skip: a tick with neither a bid, an ask nor a volume
