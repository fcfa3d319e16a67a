description: bars as MetaTrader 5 exports them, in the broker's time zone
documentation: https://www.metatrader5.com/en/terminal/help/trading_advanced/custom_instruments

input: csv
separator: tab
file: "{symbol}_{timeframe}_############_############.*"
recognise:
  - header: [<DATE>, <TIME>, <OPEN>, <HIGH>, <LOW>, <CLOSE>, <TICKVOL>, <VOL>, <SPREAD>]
  - header: [<DATE>, <OPEN>, <HIGH>, <LOW>, <CLOSE>, <TICKVOL>, <VOL>, <SPREAD>]

ids: content
rest: drop
fields:
  type: { value: bar }
  timestamp: { from: <TIME>, date: <DATE>, default: "00:00" }
  symbol: $file.symbol
  length:
    from: $file.timeframe
    values: { M1: 1m, M2: 2m, M3: 3m, M4: 4m, M5: 5m, M6: 6m, M10: 10m, M12: 12m, M15: 15m, M20: 20m,
              M30: 30m, H1: 1h, H2: 2h, H3: 3h, H4: 4h, H6: 6h, H8: 8h, H12: 12h, Daily: 1d,
              Weekly: 1w, Monthly: 1mo }
    otherwise: ""
  open: <OPEN>
  high: <HIGH>
  low: <LOW>
  close: <CLOSE>
  volume: <VOL>
  attributes.ticks: <TICKVOL>
