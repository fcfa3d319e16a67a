description: OKX's streams, REST answers and files of order books
documentation: https://www.okx.com/docs-v5/en/

recognise:
  - when: { arg.channel: { exists: true }, arg.instId: { exists: true }, arg.instType: "" }
  - when: { code: 0, "data[0].instId": { exists: true }, "data[0].ts": { exists: true } }
  - when: { code: 0, "data[0].asks": { exists: true }, "data[0].ts": { exists: true } }
  - when: { code: 0, "data[0][8]": [0, 1] }
  - when: { instId: { exists: true }, action: [snapshot, update], asks: { exists: true } }

ids: content
rest: drop
cases:
  - when: { event: { like: "*error" } }
    skip: an error message
  - when: { event: { exists: true } }
    skip: the answer to a request
  - each: [data, $]
    fields:
      timestamp: { from: ts, unit: ms }
      symbol: [instId, $.arg.instId, $file.symbol]
    cases:
      - when: { tradeId: { exists: true }, px: { exists: true } }
        fields: { type: { value: trade }, price: px, size: sz, trade_id: tradeId, sequence: tradeId, aggressor: side }
      - when: { $.arg.channel: bbo-tbt, "bids[0]": { exists: false }, "asks[0]": { exists: false } }
        fields: { type: { value: quote }, sequence: seqId, bid_price: { value: 0 }, ask_price: { value: 0 } }
      - when: { $.arg.channel: bbo-tbt }
        fields:
          type: { value: quote }
          sequence: seqId
          bid_price: "bids[0][0]"
          bid_size: "bids[0][1]"
          ask_price: "asks[0][0]"
          ask_size: "asks[0][1]"
      - when: { asks: { exists: true } }
        fields:
          type: { value: orderbook }
          sequence: seqId
          is_snapshot: { from: $.action, values: { snapshot: true, update: false }, default: true }
          bids: { from: bids, price: "[0]", size: "[1]", orders: "[3]" }
          asks: { from: asks, price: "[0]", size: "[1]", orders: "[3]" }
      - when: { open24h: { exists: true }, last: { exists: true } }
        fields: { type: { value: quote }, bid_price: bidPx, bid_size: bidSz, ask_price: askPx, ask_size: askSz }
      - when: { "[8]": 0 }
        skip: a candle that is not closed yet
      - when: { "[8]": 1 }
        fields:
          type: { value: bar }
          timestamp: { from: "[0]", unit: ms }
          length:
            from: $.arg.channel
            values: { candle1s: 1s, candle1m: 1m, candle3m: 3m, candle5m: 5m, candle15m: 15m, candle30m: 30m,
                      candle1H: 1h, candle2H: 2h, candle4H: 4h, candle6H: 6h, candle12H: 12h, candle1D: 1d,
                      candle1W: 1w, candle6Hutc: 6h, candle12Hutc: 12h, candle1Dutc: 1d, candle1Wutc: 1w }
          open: "[1]"
          high: "[2]"
          low: "[3]"
          close: "[4]"
          volume: "[5]"
      - when: { $.arg: { exists: true } }
        skip: a message that is no trade, quote, order book or candle
