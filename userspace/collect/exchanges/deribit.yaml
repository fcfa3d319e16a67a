# Deribit: https://docs.deribit.com/ (its channels `raw` need an account)
url: wss://www.deribit.com/ws/api/v2
format: deribit
subscribe: '{"jsonrpc":"2.0","id":1,"method":"public/subscribe","params":{"channels":[{topics}]}}'
topics_max: 50
send_ms: 1000
ping: '{"jsonrpc":"2.0","id":2,"method":"public/test","params":{}}'
rest_url: https://www.deribit.com
probe: /api/v2/public/get_order_book?instrument_name={symbol}&depth=1

trades:
  topic: '"trades.{symbol}.100ms"'
  numbered: true
  fill: /api/v2/public/get_last_trades_by_instrument?instrument_name={symbol}&start_seq={first}&end_seq={last}&count={count}
  fill_max: 1000
quotes:
  topic: '"quote.{symbol}"'
books:
  topic: '"book.{symbol}.100ms"'
  numbered: true
  number: change_id
  previous: prev_change_id
