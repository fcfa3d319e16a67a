# Hyperliquid's perpetual futures: https://hyperliquid.gitbook.io/hyperliquid-docs/for-developers/api
documented: 2026-08-22, the source of tardis-node
url: wss://api.hyperliquid.xyz/ws
subscribe: '{"method":"subscribe","subscription":{"type":"{channel}","coin":"{symbol}"}}'
unsubscribe: '{"method":"unsubscribe","subscription":{"type":"{channel}","coin":"{symbol}"}}'
confirm_ms: 20s
ping: '{"method":"ping"}'
symbol: coin
hold_ms: 1 # no change follows a snapshot

# A message takes one symbol. An IP address may hold 10 connections and 1,000 subscriptions. In a minute, it may open
# 30 connections and send 2,000 messages.
send_ms: 35
symbols_max: 1000
connect_ms: 3000
connect_burst: 9
connections_max: 10
subscriptions_max: 1000
subscribe_burst: 1000
subscribe_ms: 70

rest_url: https://api.hyperliquid.xyz
rest_ms: 2000
example: BTC
list: /info
list_body: '{"type":"meta"}'
list_each: universe
list_symbol: name
list_when: isDelisted!=true
# It closes the connection for an unknown symbol. The list lacks spot pairs and the markets of other builders.
unlisted: "*[@/:#]*"

trades:
  channel: trades
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { channel: error }
        skip: an error message
      - when: { $: Websocket connection established. }
        skip: a greeting
      - when: { channel: trades }
        each: data
        fields:
          type: { value: trade }
          timestamp: { from: time, unit: ms }
          symbol: coin
          price: px
          size: sz
          trade_id: tid
          aggressor: { from: side, values: { B: buy, A: sell } }
      - skip: a message without a trade
quotes:
  channel: bbo
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { channel: error }
        skip: an error message
      - when: { $: Websocket connection established. }
        skip: a greeting
      - when: { channel: bbo }
        each: data
        fields:
          type: { value: quote }
          timestamp: { from: time, unit: ms }
          symbol: coin
        cases:
          - when: { "bbo[0]": { exists: false }, "bbo[1]": { exists: false } }
            fields: { bid_price: { value: 0 }, ask_price: { value: 0 } }
          - fields: { bid_price: "bbo[0].px", bid_size: "bbo[0].sz", ask_price: "bbo[1].px", ask_size: "bbo[1].sz" }
      - skip: a message without a quote
# Each message is a snapshot, and its time serves as its number.
books:
  channel: l2Book
  # Since July 2026, it sends 20 levels every 5 s, or with `fast` 5 levels every 0.5 s.
  depths: '5=,"fast":true 20='
  subscribe: '{"method":"subscribe","subscription":{"type":"{channel}","coin":"{symbol}"{depth}}}'
  unsubscribe: '{"method":"unsubscribe","subscription":{"type":"{channel}","coin":"{symbol}"{depth}}}'
  numbered: true
  mapping: |
    ids: content
    rest: drop
    cases:
      - when: { channel: error }
        skip: an error message
      - when: { $: Websocket connection established. }
        skip: a greeting
      - when: { channel: l2Book }
        each: data
        fields:
          type: { value: orderbook }
          timestamp: { from: time, unit: ms }
          symbol: coin
          sequence: time
          is_snapshot: { value: true }
          bids: { from: "levels[0]", price: px, size: sz, orders: n }
          asks: { from: "levels[1]", price: px, size: sz, orders: n }
      - skip: a message without an order book
