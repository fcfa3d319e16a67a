# Gate's spot market: https://www.gate.com/docs/developers/apiv4/ws/en/
documented: 2025-11-30, a copy of Gate's documentation; address and messages as in tardis-node of 2026-08-22
url: wss://api.gateio.ws/ws/v4/
upper: true
subscribe: '{"time":{time},"channel":"{channel}","event":"subscribe","payload":[{topics}]}'
unsubscribe: '{"time":{time},"channel":"{channel}","event":"unsubscribe","payload":[{topics}]}'
topic: '"{symbol}"'
topics_max: 50
notice_on: '"spot.system"'
renew_on: '"upgrade"'

rest_url: https://api.gateio.ws
example: BTC_USDT
list: /api/v4/spot/currency_pairs
list_symbol: id
list_when: trade_status!=untradable

trades:
  channel: spot.trades
  numbered: true
  symbol: currency_pair
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { error: { exists: true } }
        skip: an error message
      - when: { channel: spot.trades, event: [update, ""] }
        each: result
        fields:
          type: { value: trade }
          timestamp: { from: create_time_ms, unit: ms }
          symbol: currency_pair
          price: price
          size: amount
          trade_id: id
          sequence: id_market
          aggressor: side
      - skip: a message without a trade
quotes:
  channel: spot.book_ticker
  symbol: s
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { error: { exists: true } }
        skip: an error message
      - when: { channel: spot.book_ticker, event: [update, ""] }
        each: result
        fields:
          type: { value: quote }
          timestamp: { from: t, unit: ms }
          symbol: s
          sequence: u
        cases:
          - when: { b: "", a: "" }
            fields: { bid_price: { value: 0 }, ask_price: { value: 0 } }
          - fields: { bid_price: b, bid_size: B, ask_price: a, ask_size: A }
      - skip: a message without a quote
books:
  channel: spot.obu
  topic: '"ob.{symbol}.{depth}"'
  depth: 400
  numbered: true
  first: U
  omits_empty: true
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { error: { exists: true } }
        skip: an error message
      - when: { channel: spot.obu, event: [update, ""] }
        each: result
        fields:
          type: { value: orderbook }
          timestamp: { from: t, unit: ms }
          symbol: { from: s, extract: "ob.{symbol}.#*" }
          sequence: u
          is_snapshot: { from: full, default: false }
          bids: { from: b, price: "[0]", size: "[1]" }
          asks: { from: a, price: "[0]", size: "[1]" }
      - skip: a message without an order book
