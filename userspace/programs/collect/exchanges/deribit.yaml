# Deribit: https://docs.deribit.com/ (its channels `raw` need an account)
documented: 2025-11-30, a copy of Deribit's documentation; messages as in tardis-node of 2026-08-22
url: wss://www.deribit.com/ws/api/v2
format: deribit
subscribe: '{"jsonrpc":"2.0","id":1,"method":"public/subscribe","params":{"channels":[{topics}]}}'
unsubscribe: '{"jsonrpc":"2.0","id":1,"method":"public/unsubscribe","params":{"channels":[{topics}]}}'
topics_max: 250
# Its reply leaves out the channels that it does not serve, such as the trades of spot pairs that it routes elsewhere.
confirm_ms: 20s
confirm_list: '"result"'
send_ms: 1000
ping: '{"jsonrpc":"2.0","id":2,"method":"public/test","params":{}}'
rest_url: https://www.deribit.com
probe: /api/v2/public/get_order_book?instrument_name={symbol}&depth=1

# An IP address may hold 32 connections, including those of the REST API. It may send 10 subscription requests at once,
# and then 3.3 a second. The margins allow for delays in the network.
connections_max: 31
counts_rest: true
symbols_max: 1000
subscribe_burst: 7
subscribe_ms: 350

example: BTC-PERPETUAL
list: /api/v2/public/get_instruments?currency=any
list_each: result
list_symbol: instrument_name
list_when: is_active=true

trades:
  topic: '"trades.{symbol}.100ms"'
  numbered: true
  latest: /api/v2/public/get_last_trades_by_instrument?instrument_name={symbol}&count=1&sorting=desc
  fill: /api/v2/public/get_last_trades_by_instrument?instrument_name={symbol}&start_seq={first}&end_seq={last}&count={count}
  fill_max: 1000
quotes:
  topic: '"quote.{symbol}"'
  # Unlike the ready format, this also takes a quote that lacks the amounts of its empty sides.
  mapping: |
    ids: content
    rest: drop
    precision: round
    each: [params.data, $]
    fields: { type: { value: quote }, timestamp: { from: timestamp, unit: ms }, symbol: instrument_name }
    cases:
      - when: { $.error: { exists: true } }
        skip: an error message
      - when: { instrument_name: { exists: false } }
        skip: a message that is no quote
      - when: { best_bid_amount: [0, ""], best_ask_amount: [0, ""] }
        fields: { bid_price: { value: 0 }, ask_price: { value: 0 } }
      - fields:
          bid_price: best_bid_price
          bid_size: best_bid_amount
          ask_price: best_ask_price
          ask_size: best_ask_amount
books:
  topic: '"book.{symbol}.100ms"'
  numbered: true
  number: change_id
  previous: prev_change_id

# Funding is paid all the time, so it has no next time.
funding:
  topic: '"ticker.{symbol}.100ms"'
  symbol: instrument_name
  mapping: |
    ids: content
    rest: drop
    each: [params.data, $]
    cases:
      - when: { $.error: { exists: true } }
        skip: an error message
      - when: { current_funding: { exists: true } }
        fields:
          type: { value: funding }
          timestamp: { from: timestamp, unit: ms }
          symbol: instrument_name
          attributes.rate: current_funding
      - skip: a message without a funding rate
mark_prices:
  topic: '"ticker.{symbol}.100ms"'
  symbol: instrument_name
  mapping: |
    ids: content
    rest: drop
    each: [params.data, $]
    cases:
      - when: { $.error: { exists: true } }
        skip: an error message
      - when: { mark_price: { exists: true } }
        fields:
          type: { value: mark_price }
          timestamp: { from: timestamp, unit: ms }
          symbol: instrument_name
          attributes.price: mark_price
      - skip: a message without a mark price
# Linear contracts and options count in the base currency, and inverse futures in dollars.
open_interest:
  topic: '"ticker.{symbol}.100ms"'
  symbol: instrument_name
  mapping: |
    ids: content
    rest: drop
    each: [params.data, $]
    cases:
      - when: { $.error: { exists: true } }
        skip: an error message
      - when: { open_interest: { exists: true } }
        fields:
          type: { value: open_interest }
          timestamp: { from: timestamp, unit: ms }
          symbol: instrument_name
          attributes.size: open_interest
          attributes.price: mark_price
        cases:
          - when: { instrument_name: { like: ["*_USD*", "*-C", "*-P"] } }
            fields: { attributes.unit: { value: base } }
          - fields: { attributes.unit: { value: quote } }
      - skip: a message without open interest
# A trade says whether its taker (T), its maker (M) or both were liquidated. `direction` is the taker's.
liquidations:
  topic: '"trades.{symbol}.100ms"'
  symbol: instrument_name
  sparse: true
  mapping: |
    ids: content
    rest: drop
    each: [params.data, $]
    fields:
      type: { value: liquidation }
      timestamp: { from: timestamp, unit: ms }
      symbol: instrument_name
      attributes.price: price
      attributes.size: amount
    cases:
      - when: { $.error: { exists: true } }
        skip: an error message
      - when: { liquidation: "" }
        skip: a message without a liquidation
      - when: { liquidation: [T, MT] }
        also: true
        fields:
          id: { join: [instrument_name, trade_id], separator: /T/ }
          attributes.side: direction
        cases:
          - when: { instrument_name: { like: ["*_USD*", "*-C", "*-P"] } }
            fields: { attributes.unit: { value: base } }
          - fields: { attributes.unit: { value: quote } }
      - when: { liquidation: [M, MT] }
        fields:
          id: { join: [instrument_name, trade_id], separator: /M/ }
          attributes.side: { from: direction, values: { buy: sell, sell: buy } }
        cases:
          - when: { instrument_name: { like: ["*_USD*", "*-C", "*-P"] } }
            fields: { attributes.unit: { value: base } }
          - fields: { attributes.unit: { value: quote } }
