description: the trades of NYSE's Daily TAQ
documentation: https://www.nyse.com/market-data/historical/daily-taq

input: csv
separator: "|"
file: "*_{date}*"
recognise:
  header: [Time, Exchange, Symbol, Sale Condition, Trade Volume, Trade Price, Trade Correction Indicator, ...]

ids: content
rest: drop
fields:
  type: { value: trade }
  timestamp: { from: Time, date: $file.date, fixed_zone: America/New_York }
  venue_timestamp: { from: Participant Timestamp, date: $file.date, fixed_zone: America/New_York, optional: true }
  symbol: Symbol
  venue: Exchange
  currency: { value: USD }
  price: Trade Price
  size: Trade Volume
  conditions: { from: Sale Condition, trim: false }
  trade_id: Trade Id
  sequence: Sequence Number
cases:
  - when: { Time: END }
    skip: the trailer
  # The file is made after the close: a trade marked 1 already has its corrected values.
  - when: { Trade Correction Indicator: [0, 1] }
  - when: { Trade Correction Indicator: [7, 8] }
    skip: a trade that was cancelled later
  - when: { Trade Correction Indicator: [10, 11, 12] }
    skip: the record of a cancel or correction
