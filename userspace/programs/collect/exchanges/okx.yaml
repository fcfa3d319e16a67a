# OKX: https://www.okx.com/docs-v5/en/
documented: 2026-08-22, the source of tardis-node; the port is from OKX's change log of 2026-09-30, as clients quote it
url: wss://ws.okx.com/ws/v5/public
format: okx
upper: true
subscribe: '{"op":"subscribe","args":[{topics}]}'
unsubscribe: '{"op":"unsubscribe","args":[{topics}]}'
topic: '{"channel":"{channel}","instId":"{symbol}"}'
topics_max: 50
confirm_ms: 20s
ping: ping
renew_on: '"64008"'
notice_on: '"notice"'
rest_url: https://www.okx.com
rest_ms: 250

# It allows 3 new connections a second.
connect_ms: 500
connect_burst: 1
example: BTC-USDT-SWAP
list: >-
  /api/v5/public/instruments?instType=SPOT
  /api/v5/public/instruments?instType=SWAP
  /api/v5/public/instruments?instType=FUTURES
list_each: data
list_symbol: instId
list_when: state=live

# The channel `trades` has aggregates.
trades:
  url: wss://ws.okx.com/ws/v5/business
  channel: trades-all
  numbered: true
  latest: /api/v5/market/history-trades?instId={symbol}&limit=1
  fill: /api/v5/market/history-trades?instId={symbol}&after={next}&limit={count}
quotes:
  channel: bbo-tbt
# Since 2026 the checksum is 0. It counts only for older messages, which have no numbers.
books:
  channel: books
  depth: 400
  numbered: true
  previous: prevSeqId
  checksum: checksum
  checksum_of: pairs

# The rate is paid at fundingTime; nextFundingTime is the payment after that one.
funding:
  channel: funding-rate
  symbol: instId
  sparse: true
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { event: { like: "*error" } }
        skip: an error message
      - when: { $.arg.channel: funding-rate, $.event: "" }
        fields:
          type: { value: funding }
          timestamp: { from: ts, unit: ms }
          symbol: instId
          attributes.rate: fundingRate
          attributes.next_time: fundingTime
      - skip: a message without a funding rate
mark_prices:
  channel: mark-price
  symbol: instId
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { event: { like: "*error" } }
        skip: an error message
      - when: { $.arg.channel: mark-price, $.event: "" }
        fields:
          type: { value: mark_price }
          timestamp: { from: ts, unit: ms }
          symbol: instId
          attributes.price: markPx
      - skip: a message without a mark price
open_interest:
  channel: open-interest
  symbol: instId
  sparse: true
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { event: { like: "*error" } }
        skip: an error message
      - when: { $.arg.channel: open-interest, $.event: "" }
        fields:
          type: { value: open_interest }
          timestamp: { from: ts, unit: ms }
          symbol: instId
          attributes.size: oi
          attributes.unit: { value: contracts }
          attributes.base_size: oiCcy
      - skip: a message without open interest
liquidations:
  channel: liquidation-orders
  subscribe: '{"op":"subscribe","args":[{"channel":"{channel}","instType":"SWAP"},{"channel":"{channel}","instType":"FUTURES"}]}'
  contract_size: ctVal ctMult
  contract_inverse: ctType=inverse
  whole_market: true
  sparse: true
  mapping: |
    ids: content
    rest: drop
    each: [data, $]
    cases:
      - when: { event: { like: "*error" } }
        skip: an error message
      - when: { $.arg.channel: liquidation-orders, $.event: "" }
        each: details
        fields:
          type: { value: liquidation }
          timestamp: { from: ts, unit: ms }
          symbol: $parent.instId
          attributes.price: bkPx
          attributes.size: sz
          attributes.unit: { value: contracts }
          attributes.side: side
      - skip: a message without a liquidation
