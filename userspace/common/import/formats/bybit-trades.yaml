description: Bybit's files of trades, derivatives and spot
documentation: https://www.bybit.com/derivatives/en/history-data

input: csv
file: ["{symbol}_{date}.csv*", "{symbol}-####-##.csv*"]
recognise:
  - header: [timestamp, symbol, side, size, price, tickDirection, trdMatchID, grossValue, ...]
  - header: [id, timestamp, price, volume, side, rpi]
  - header: [id, timestamp, price, volume, side]
    file: ["*USD*_{date}.csv*", "*USD*-####-##.csv*", "*bybit*"]

ids: content
rest: drop
precision: round
fields:
  type: { value: trade }
  # Seconds for derivatives, and milliseconds for spot. BitMEX has the same columns, and dates.
  timestamp: { from: timestamp, unit: auto, fixed_zone: UTC }
  symbol: [symbol, $file.symbol]
  price: price
  size: [size, volume]
  trade_id: [trdMatchID, id]
  aggressor: { from: side, values: { Buy: buy, Sell: sell, buy: buy, sell: sell } }
