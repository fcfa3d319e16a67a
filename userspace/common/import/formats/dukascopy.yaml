description: ticks and candles of Dukascopy's historical data export
documentation: https://www.dukascopy.com/swiss/english/marketwatch/historical/

input: csv
file: ["{symbol}_Ticks_*", "{symbol}_Candlestick_{count}_{unit}_{side}_*"]
recognise:
  - header: [Gmt time, Ask, Bid, AskVolume, BidVolume]
  - header: [Local time, Ask, Bid, AskVolume, BidVolume]
  - header: [Time (UTC), Ask, Bid, AskVolume, BidVolume]
  - header: [Gmt time, Open, High, Low, Close, Volume]
  - header: [Local time, Open, High, Low, Close, Volume]
    file: ["*_Candlestick_*", "*dukascopy*"]

ids: content
rest: drop
# The numbers have passed through floating point: 1.2000100000000001 is 1.20001.
fields:
  symbol: $file.symbol
  timestamp: { from: [Gmt time, Local time, Time (UTC)], zone: UTC, date_order: dmy }
cases:
  - when: { Bid: { exists: true } }
    fields:
      type: { value: quote }
      bid_price: { from: Bid, round: 9 }
      bid_size: { from: BidVolume, round: 9 }
      ask_price: { from: Ask, round: 9 }
      ask_size: { from: AskVolume, round: 9 }
  - fields:
      type: { value: bar }
      length:
        join: [$file.count, $file.unit]
        separator: _
        values: { 1_s: 1s, 1_M: 1m, 5_M: 5m, 10_M: 10m, 15_M: 15m, 30_M: 30m, 1_m: 1m, 5_m: 5m, 15_m: 15m,
                  1_Hour: 1h, 4_Hour: 4h, 1_h: 1h, 4_h: 4h, 1_D: 1d, 1_W: 1w }
        otherwise: ""
      open: { from: Open, round: 9 }
      high: { from: High, round: 9 }
      low: { from: Low, round: 9 }
      close: { from: Close, round: 9 }
      volume: { from: Volume, round: 6 }
    # Bars of asks are a series of their own.
    cases:
      - when: { $file.side: ASK }
        fields: { symbol: { join: [$file.symbol, $file.side], separator: . } }
      - {}
