description: Deribit's subscriptions and REST answers
documentation: https://docs.deribit.com/

recognise:
  - when: { method: subscription, params.channel: { like: ["trades.*", "book.*", "quote.*", "ticker.*"] } }
  - when: { "result.trades[0].trade_seq": { exists: true } }
  - when: { result.instrument_name: { exists: true }, result.change_id: { exists: true } }
  - when: { trade_seq: { exists: true }, instrument_name: { exists: true }, direction: [buy, sell] }

ids: content
in_order: true
rest: drop
precision: round
each: [params.data, result.trades, result, $]
fields:
  timestamp: { from: timestamp, unit: ms }
  symbol: instrument_name
cases:
  - when: { trade_seq: { exists: true } }
    fields:
      type: { value: trade }
      price: price
      size: amount
      trade_id: trade_id
      sequence: trade_seq
      aggressor: direction
  # Each level begins with new, change or delete, and a deleted one has the amount 0. change_id does
  # not count in steps of one, so it is no sequence.
  - when: { change_id: { exists: true }, type: [snapshot, change] }
    fields:
      type: { value: orderbook }
      is_snapshot: { from: type, values: { snapshot: true, change: false } }
      bids: { from: bids, price: "[1]", size: "[2]" }
      asks: { from: asks, price: "[1]", size: "[2]" }
  - when: { change_id: { exists: true } }
    fields: { type: { value: orderbook }, is_snapshot: { value: true }, bids: bids, asks: asks }
  - when: { best_bid_amount: 0, best_ask_amount: 0 }
    fields: { type: { value: quote }, bid_price: { value: 0 }, ask_price: { value: 0 } }
  - when: { best_bid_amount: { exists: true } }
    fields:
      type: { value: quote }
      bid_price: best_bid_price
      bid_size: best_bid_amount
      ask_price: best_ask_price
      ask_size: best_ask_amount
  - when: { $.error: { exists: true } }
    skip: an error message
  - when: { $.method: { exists: true } }
    skip: a message that is no trade, quote or order book
  - when: { $.id: { exists: true }, $.result: { exists: true }, ticks: "" }
    skip: the answer to a request
