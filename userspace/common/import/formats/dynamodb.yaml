description: a DynamoDB table's export in DynamoDB JSON, with one event in each item

input: dynamodb
# An item may have the producer's members itself, or in one of these maps. Or it has an event of
# EventBridge's bus in the map eventData, which is then read as the format eventbridge reads it.
within: [detail, data, event.detail, event, $]

fields:
  type: [type, eventType]
  timestamp: { from: [timestamp, time], unit: auto }
  # Both are the same when an export is loaded twice.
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
