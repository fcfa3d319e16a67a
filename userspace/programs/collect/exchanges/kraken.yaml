# Kraken's spot market: https://docs.kraken.com/api/docs/websocket-v2/trade
documented: 2026-08-22, the source of tardis-node
url: wss://ws.kraken.com/v2
format: kraken
symbol: symbol
subscribe: '{"method":"subscribe","params":{"symbol":[{topics}],{channel}}}'
unsubscribe: '{"method":"unsubscribe","params":{"symbol":[{topics}],{channel}}}'
topic: '"{symbol}"'
topics_max: 50
confirm_ms: 20s
ping: '{"method":"ping"}'

# The states in which trading is limited, and the warnings in the answer to a subscription.
notice_on: |
  "maintenance"
  "cancel_only"
  "post_only"
  "warnings"
connect_ms: 6000 # more than about 150 connections in 10 minutes get the address banned

rest_url: https://api.kraken.com
example: BTC/USD
list: /0/public/AssetPairs
list_each: result
list_symbol: wsname
list_when: status!=delisted
list_rename: XBT=BTC XDG=DOGE # the list has the names of version 1 of the streams

# REST has the times in floating point, so its trades would not be duplicates of the stream's.
# The snapshot has the last 50 trades, which closes short gaps.
trades:
  channel: '"channel":"trade","snapshot":true'
  unsubscribe: '{"method":"unsubscribe","params":{"symbol":[{topics}],"channel":"trade"}}'
  numbered: true
quotes:
  channel: '"channel":"ticker","event_trigger":"bbo"'
  # The ready format gives a ticker of 1970 the time of arrival, so each connection would store it.
  mapping: |
    ids: content
    rest: drop
    precision: round
    each: [data, $]
    cases:
      - when: { success: false }
        skip: an error message
      - when: { $.channel: ticker, timestamp: { not: { like: "1970-*" } } }
        fields:
          type: { value: quote }
          timestamp: { from: timestamp, default: arrival }
          symbol: symbol
          bid_price: bid
          bid_size: bid_qty
          ask_price: ask
          ask_size: ask_qty
      - skip: a message that is no quote, or a ticker of 1970
books:
  channel: '"channel":"book","depth":{depth}'
  depth: 1000
  checksum: checksum
  timed: true
