description: the quotes of NYSE's Daily TAQ, of each exchange (BBO) or of all (NBBO)
documentation: https://www.nyse.com/market-data/historical/daily-taq

input: csv
separator: "|"
file: "*_{date}*"
recognise:
  header: [Time, Exchange, Symbol, Bid_Price, Bid_Size, Offer_Price, Offer_Size, Quote_Condition, ...]

ids: content
rest: drop
fields:
  type: { value: quote }
  timestamp: { from: Time, date: $file.date, fixed_zone: America/New_York }
  venue_timestamp: { from: Participant_Timestamp, date: $file.date, fixed_zone: America/New_York, optional: true }
  symbol: Symbol
  currency: { value: USD }
  conditions: Quote_Condition
  sequence: Sequence_Number
cases:
  - when: { Time: END }
    skip: the trailer
  - when: { Best_Bid_Price: { exists: true } }
    fields:
      bid_price: Best_Bid_Price
      bid_size: Best_Bid_Size
      bid_venue: Best_Bid_Exchange
      ask_price: Best_Offer_Price
      ask_size: Best_Offer_Size
      ask_venue: Best_Offer_Exchange
  - fields:
      bid_price: Bid_Price
      bid_size: Bid_Size
      bid_venue: Exchange
      ask_price: Offer_Price
      ask_size: Offer_Size
      ask_venue: Exchange
