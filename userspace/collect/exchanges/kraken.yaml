# Kraken's spot market: https://docs.kraken.com/api/docs/websocket-v2/trade
url: wss://ws.kraken.com/v2
format: kraken
subscribe: '{"method":"subscribe","params":{"symbol":["{symbol}"],{topics}}}'
ping: '{"method":"ping"}'

# REST has the times in floating point, so its trades would not be duplicates of the stream's.
# The snapshot has the last 50 trades, which closes short gaps.
trades:
  topic: '"channel":"trade","snapshot":true'
  numbered: true
quotes:
  topic: '"channel":"ticker","event_trigger":"bbo"'
books:
  topic: '"channel":"book","depth":{depth}'
  depth: 1000
  checksum: checksum
