description: Polygon's flat files of quotes
documentation: https://polygon.io/docs/flat-files/stocks/quotes

input: csv
recognise:
  header: [ticker, ask_exchange, ask_price, bid_exchange, bid_price, ...]

ids: content
rest: drop
precision: round
fields:
  type: { value: quote }
  timestamp: { from: [sip_timestamp, participant_timestamp], unit: ns }
  venue_timestamp: { from: participant_timestamp, unit: ns }
  symbol: ticker
  sequence: sequence_number
  bid_price: bid_price
  bid_size: { from: bid_size, default: 0 }
  bid_venue: bid_exchange
  ask_price: ask_price
  ask_size: { from: ask_size, default: 0 }
  ask_venue: ask_exchange
