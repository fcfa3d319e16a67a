description: events of Amazon EventBridge's bus, with their own times and envelopes
documentation: https://docs.aws.amazon.com/eventbridge/latest/userguide/eb-events-structure.html

# The fields are those of dynamodb, so an event that is also in a table's export is stored once.
input: eventbridge
within: [detail, $]

fields:
  type: [type, eventType]
  timestamp: { from: [timestamp, time], unit: auto }
  # Without an ingestionId, the bus's id counts. The digest is for an object that has neither.
  id: { from: ingestionId, digest: $ }
  symbol: [symbol, ticker]

  price: price
  size: { from: [size, quantity, qty, shares, lastSize, last_size, volume], default: 0 }
  aggressor: { from: [side, aggressor], optional: true }
  trade_id: { from: [tradeId, trade_id], optional: true }

  bid_price: [bid, bidPrice, bid_price]
  bid_size: { from: [bidSize, bid_size, bidQty, bid_qty], default: 0 }
  ask_price: [ask, askPrice, ask_price]
  ask_size: { from: [askSize, ask_size, askQty, ask_qty], default: 0 }

  bids: bids
  asks: asks
  is_snapshot: { from: [isSnapshot, is_snapshot, snapshot], default: true }

  venue: { from: [venue, exchange], optional: true }
  bid_venue: { from: [bidVenue, bid_venue, venue, exchange], optional: true }
  ask_venue: { from: [askVenue, ask_venue, venue, exchange], optional: true }
  currency: { from: currency, optional: true }

rest: whole
invalid: store
precision: round
