# Binance's USD-margined futures: https://developers.binance.com/docs/derivatives
url: wss://fstream.binance.com/public/stream
format: binance-stream
upper: true
suffix: _PERP
suffix_for: "*[!0-9]" # the others end with their date
subscribe: '{"method":"SUBSCRIBE","params":[{topics}],"id":1}'
topics_max: 50

rest_url: https://fapi.binance.com
probe: /fapi/v1/depth?symbol={symbol}&limit=5

# Older trades need an API key, so gaps are left to the daily files.
trades:
  topic: '"{lower}@trade"'
  numbered: true
  symbol: s
  number: t
quotes:
  topic: '"{lower}@bookTicker"'
books:
  topic: '"{lower}@depth@100ms"'
  snapshot: /fapi/v1/depth?symbol={symbol}&limit=1000
  numbered: true
  previous: pu
