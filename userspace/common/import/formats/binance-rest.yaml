description: the trades and klines of Binance's REST API
documentation: https://developers.binance.com/docs/binance-spot-api-docs/rest-api/market-data-endpoints

recognise:
  - when: { id: { exists: true }, qty: { exists: true }, time: { exists: true }, isBuyerMaker: [true, false] }
  - when: { "[0]": { like: "1#########000*" }, "[6]": { like: "1#########999*" }, "[11]": { exists: true } }

ids: content
rest: drop
fields:
  symbol: $file.symbol
cases:
  - when: { price: 0 }
    skip: a placeholder without a price
  - when: { isBuyerMaker: { exists: true } }
    fields:
      type: { value: trade }
      timestamp: { from: time, unit: auto }
      price: price
      size: qty
      trade_id: id
      sequence: id
      aggressor: { from: isBuyerMaker, values: { true: sell, false: buy } }
  - fields:
      type: { value: bar }
      timestamp: { from: "[0]", unit: auto }
      length: { until: "[6]", unit: auto }
      open: "[1]"
      high: "[2]"
      low: "[3]"
      close: "[4]"
      volume: "[5]"
      trades: "[8]"
