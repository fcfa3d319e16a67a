description: any JSON object with a type, which is kept whole

fields:
  type: type
  # The source is the sender's identity, and the time is that of arrival. An object's own source,
  # id and timestamp may mean anything, so they never decide whether it is stored.
  timestamp: { value: arrival }
  # An object that has an id and a timestamp, and comes again byte for byte, was sent twice.
  id: { digest: [id, timestamp, $], optional: true }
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
  venue_timestamp: { from: timestamp, unit: auto, optional: true }

rest: whole
invalid: store
precision: round
