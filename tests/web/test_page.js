// test_page.js - the console in Chromium, at real nodes: one without events, one at work, one that asks for a
// token, and six in two regions, one of which goes down. Other pages use a node as docs/send/http-send.md says.
'use strict'

const assert = require('node:assert')
const dgram = require('node:dgram')
const fs = require('node:fs')
const http = require('node:http')
const net = require('node:net')
const path = require('node:path')
const { field, fits, open, press, problem, row, run, sees, signIn, texts, trade } = require('./browser')
const { Node, freePort, until } = require('./nodes')

const HOSTILE = '<img src=x onerror="document.title=1">'
let page, node, six, trades

const VIEWS = ['overview', 'cluster', 'symbols', 'events', 'why', 'refusals', 'coverage', 'gaps', 'rules', 'deadletters', 'alarms', 'subscriptions', 'archive', 'audit', 'settings']

// The values of the bar that the crosshair is on.
const crosshair = () => texts('.u-legend .u-value')

const tests = {
  async 'every view of a node without events has its address, and says so'() {
    const functions = { pricing: { http: `http://127.0.0.1:${await freePort()}/` } }
    node = await Node.make('one', () => ({ audit: { sign_interval_s: 1 }, rules: { functions } }))
    await page.goto(node.url)
    await sees('#health', 'No problems')
    await sees('#view', 'No event has come')
    await sees('#node', /^test node 1, region 1, leader/)
    await fits('empty')
    assert.deepEqual(await page.locator('nav a').evaluateAll(links => links.map(a => a.hash.slice(2))), VIEWS)
    for (const view of VIEWS) {
      await open(view)
      assert.deepEqual(await texts('.error'), [], view)
      assert.equal(await page.locator('[aria-current]').getAttribute('href'), '#/' + view)
    }
    await open('events')
    await sees('#events', 'The log has no events yet')
    await open('nothing')
    await sees('.error', 'There is no view "nothing"')
  },
  async 'events appear as they come, and the ledger is an equation'() {
    // Ten trades in each minute of five hours.
    const end = Math.floor(Date.now() / 300000) * 300000
    trades = Array.from({ length: 3000 }, (_, i) => trade('T-' + i, {
      timestamp: new Date(end - (3000 - i) * 6000).toISOString(),
      price: (187 + Math.sin(i / 270) + Math.sin(i / 37) / 3 + Math.sin(i * 1.7) / 9).toFixed(2), size: 100 + i * i % 900
    }))
    for (let i = 0; i < trades.length; i += 500) await node.post(trades.slice(i, i + 500))
    await open('overview')
    await node.post([...trades.slice(0, 90), ...Array.from({ length: 30 }, (_, i) => trade('old-' + i, { timestamp: '2001-01-01T00:00:00Z' }))])
    await sees('.account', 'trade 3,120 = 3,000 stored + 90 duplicates + 30 refused')
    await sees('#view', 'All accounts balance')
    await sees('.tile', /^Latency, 99 %[<>] [\d.]+ m?s/)
    await sees('.tile', /^Stored[\d.]+ [MG]iB$/)
    await open('events')
    await row('T-2999')
    await page.getByRole('link', { name: 'Older' }).click()
    await row('T-2949')
  },
  async 'a symbol is found by keyboard alone, and its chart has the whole range'() {
    await open('events')
    await page.reload()
    await until('the tab key reaches the form', async () => {
      await page.keyboard.press('Tab')
      return page.evaluate(() => document.activeElement.name === 'symbol')
    })
    await page.keyboard.type('AAPL')
    await page.keyboard.press('Enter')
    await sees('#bars', /^15[01] bars of 2m, from trades/)
    assert.equal(await page.evaluate(() => document.activeElement.name), 'symbol')
    assert(page.url().endsWith('#/events?symbol=AAPL'))
    await row('T-2999')
    await open('events', { symbol: 'AAPL', length: '1m' })
    await sees('#bars', '300 bars of 1m')
    await page.locator('.plot').press('ArrowLeft')
    await page.locator('.plot').press('ArrowLeft')
    assert.deepEqual((await crosshair()).slice(0, 2), [trades[2980].timestamp.slice(0, 19).replace('T', ' '), String(Number(trades[2980].price))])
    await page.locator('.u-over').hover({ position: { x: 1, y: 50 } })
    await sees('.u-legend', trades[0].timestamp.slice(11, 19))
  },
  async 'a zoom fetches shorter bars, and is part of the address'() {
    await open('events', { symbol: 'AAPL' })
    const { x, y } = await page.locator('.u-over').boundingBox()
    await page.mouse.move(x + 300, y + 50)
    await page.mouse.down()
    await page.mouse.move(x + 420, y + 50, { steps: 2 })
    await page.mouse.up()
    await sees('#bars', 'bars of 15s')
    await page.reload()
    await sees('#bars', 'bars of 15s')
    await press('Zoom out')
    await sees('#bars', 'bars of 30s')
    await press('Whole range')
    await sees('#bars', 'bars of 2m')
  },
  async 'the chart continues stored bars with trades, counts nothing twice, and asks for sale conditions'() {
    const minute = Math.floor(Date.now() / 60000 - 5), symbol = 'MIX'
    const [timestamp, later] = [minute, minute + 1].map(m => new Date(m * 60000).toISOString())
    const bar = { type: 'bar', id: 'M-1', symbol, timestamp, length: '1m', open: 2, high: 2, low: 2, close: 2, volume: 7 }
    await node.post([{ type: 'trade', source: 'a', id: 'M-0', symbol, timestamp: later, price: 2, size: 1, conditions: 'I' },
      { ...bar, source: 'a' }, { ...bar, source: 'b' }])
    await open('events', { symbol })
    await sees('#bars', 'special sale conditions')
    await open('events', { symbol, conditions: 'none' })
    await sees('#bars', '2 bars of 1m, from stored bars and trades. The volume is 8')
    await open('events', { symbol, conditions: 'none', length: '1s' })
    await sees('#bars', 'Stored bars are left out')
    await node.post([{ ...bar, source: 'c', volume: 9 }])
    await open('events', { symbol, type: 'bar' })
    await sees('#bars', 'might count twice')
  },

  async 'a symbol that has only stored bars gets a chart of them'() {
    const begin = Math.floor(Date.now() / 300000) * 5 - 10
    await node.post(Array.from({ length: 9 }, (_, i) => ({
      type: 'bar', source: 'vendor', id: 'B-' + i, symbol: 'KO', length: '1m', open: 60, high: 62 + i, low: 59, close: 61, volume: 7,
      timestamp: new Date((begin + i) * 60000).toISOString()
    })))
    await open('events', { symbol: 'KO' })
    await row('barKO617vendor')
    await sees('#bars', '9 stored bars of 60 s. The volume is 63')
    await open('events', { symbol: 'KO', length: '5m' })
    await sees('#bars', '2 bars of 5m, from stored bars. The volume is 63')
    await open('events', { symbol: 'KO', length: '5m', from: String((begin + 1) * 60000) })
    await sees('#bars', "The range cuts the first bar's period.")
    await open('symbols', { find: 'KO' })
    await row(/^KO61/)
    // The other symbols do not wait for the count of bars, and stay if it fails.
    let fail
    const failing = new Promise(resolve => { fail = resolve })
    await page.route(/type=_bar/, route => failing.then(() => route.fulfill({ status: 503, json: { error: 'a pack is frozen' } })))
    await open('symbols')
    await sees('#view', 'Looking for symbols')
    fail()
    await sees('#view', 'may be missing, or lack their price')
    await row(/^AAPL/)
    await page.unroute(/type=_bar/)
  },
  async 'a pattern selects events, and mistakes are named'() {
    await open('events')
    await field('Pattern').fill('{"id": ["T-7"]}')
    await press('Find')
    await until('one event is left', async () => (await texts('#events td:nth-child(7)')).join() === 'T-7')
    await open('events', { where: '{"id": [T' })
    await sees('#found .error', 'the pattern, line 1, column')
    await open('events', { from: 'yesteryear' })
    await sees('#found .error', 'yesteryear')
    await open('events', { symbol: 'AAPL', where: HOSTILE })
    await sees('#bars .error', 'the pattern')
    assert(await page.locator('.plot').isHidden())
  },
  async 'a price keeps all its digits'() {
    await node.post([trade('exact', { symbol: 'BTC', price: '1.000000000000000001' })])
    await open('events', { symbol: 'BTC' })
    await row('BTC1.000000000000000001')
  },
  async 'a row leads to the life of its event'() {
    await open('events', { where: '{"id": ["T-7"]}' })
    await page.locator('#events td:last-child a').click()
    await sees('.lead', /^stored/)
    await sees('.story li', /^durable/)
    await sees('.facts', 'T-7')
    await fits('why')
    await open('why', { source: 'feed-1', id: 'never/sent' })
    await sees('.lead', /^unknown/)
  },
  async 'trades that two sources may both have are listed as they were sent'() {
    const timestamp = new Date().toISOString()
    await node.post(['feed-1', 'feed-2'].map(source => trade('D-' + source, { source, symbol: 'DOUBT', timestamp })))
    await open('events', { symbol: 'DOUBT' })
    await row('D-feed-1')
    await row('D-feed-2')
    await sees('#found', /as they were sent\. The sources feed-1 and feed-2 both have/)
    await open('symbols', { find: 'DOUBT' })
    await row(/^DOUBT/)
    await node.cli('config', 'set', 'trades.prefer', 'feed-1')
    await open('events', { symbol: 'DOUBT' })
    await sees('#total', '1 event.')
  },
  async 'ten thousand symbols are listed in pages, with last price and rate'() {
    await node.send('--generate', '60000', '--symbols', '10000', '--types', 'trade:1,quote:1')
    await node.post(Array.from({ length: 30 }, (_, i) => trade('Z-' + i, { symbol: '<img src=x>', price: 3.25 })))
    await open('symbols')
    await sees('#view', /[\d,]{5,} symbols/)
    assert.equal(await page.locator('tbody tr').count(), 100)
    await fits('symbols')
    await page.getByRole('link', { name: 'Next' }).click()
    await sees('#view', 'Page 2 of')
    await open('symbols', { find: '<IMG' })
    await row('<img src=x>3.251000.5/s')
    await page.getByRole('link', { name: '<img src=x>' }).click()
    await sees('#bars', 'from trades')
    assert.equal(await page.locator('img').count(), 0)
    await open('events', { symbol: 'AA~', type: 'quote' })
    await sees('#bars', 'from the mid prices of quotes')
  },
  async 'it names what was refused and dropped, and shows the bytes as text'() {
    const socket = dgram.createSocket('udp4'), member = '<img src=x onerror=document.title=1>'
    await new Promise(resolve => socket.send(Buffer.from([0xff]), node.port, '127.0.0.1', () => socket.close(resolve)))
    await fetch(node.url + '/ingest', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ type: 'trade', [member]: 1 }) })
    await open('overview')
    await sees('.account', 'datagrams 1 = 1 dropped')
    await row(/^timestamp_pastevents30$/)
    await open('refusals')
    await row('bad_request127.0.0.1 over http1' + member)
    await sees('[aria-label="Recent refusals"] tr', member)
    await fits('refusals')
  },
  async 'a gap is shown with its producer as text'() {
    await node.cli('config', 'set', 'gaps.producers', '*')
    for (const seq of [1, 5]) {
      const heartbeat = Buffer.concat([Buffer.from([0x12, HOSTILE.length]), Buffer.from(HOSTILE), Buffer.from([0x18, seq])])
      const socket = dgram.createSocket('udp4')
      await new Promise(resolve => socket.send(heartbeat, node.port, '127.0.0.1', () => socket.close(resolve)))
    }
    await open('gaps')
    await sees('tbody tr', HOSTILE + '1243 batches')
    await sees('.tiles', 'Batches received2Recovered0Missing3')
    await fits('gaps')
    await node.cli('gaps', 'accept', '--all')
    await node.cli('config', 'set', 'gaps.producers', '')
    await sees('.tiles', 'Accepted as lost3Open gaps0')
    await sees('tbody tr', 'accepted')
    await open('events', { source: 'feed-1' })
    await sees('#found', 'the log has 1 gap')
    await node.cli('gaps', 'dismiss', HOSTILE)
  },
  async 'a feed is shown with its last error as text'() {
    const sized = bytes => [bytes.length, ...bytes], part = (tag, bytes) => [tag << 3 | 2, ...sized(Buffer.from(bytes))]
    const state = [...part(1, 'kraken'), ...part(2, 'host-a'), 0x18, 1, ...part(13, HOSTILE)]
    const socket = net.connect(node.port, '127.0.0.1').resume()
    socket.write(Buffer.from([...sized(part(1, [0x08, 1])), ...sized(part(6, [...part(2, 'kraken'), ...part(3, state)]))]))
    await open('overview')
    await row('krakenhost-alive')
    await row(HOSTILE)
    const troubled = [...part(1, 'kraken'), ...part(2, 'host-a'), 0x18, 1, 0x70, 2, ...part(15, '<b>dead'),
      0x81, 1, 1, 0, 0, 0, 0, 0, 0, 1, 0x8a, 1, ...sized(Buffer.from('<b>moved'))]
    await fits('collectors')
    socket.write(Buffer.from(sized(part(6, [...part(2, 'kraken'), ...part(3, troubled)]))))
    await sees('.note', 'host-a: 2. <b>dead')
    await sees('.note', 'UTC: <b>moved')
    socket.end()
    await node.cli('gaps', 'forget', 'host-a')
  },
  async 'a failing rule turns the header, which leads to its cause and a command'() {
    await sees('#health', 'No problems')
    await node.cli('rule', 'set', 'store', '--pattern', '{"symbol": ["IBM"]}', '--target', `http://127.0.0.1:${await freePort()}/`)
    await node.post([trade('for-the-rule', { symbol: 'IBM' })])
    await problem('store')
    await page.locator('#health a').first().click()
    await sees('#problems code', 'store')
    await sees('.tile', 'Statefailing')
    await sees('.facts', /Last errorFailed to connect/)
    await fits('rule')
    await page.mouse.move(0, 0)
    await open('events', { symbol: 'AAPL' })
    await fits('chart')
  },
  async 'an execution is drawn step by step, and its dead letter is listed'() {
    fs.writeFileSync(path.join(node.home, 'flow.json'), JSON.stringify({
      StartAt: 'Validate',
      States: {
        Validate: { Type: 'Pass', Next: 'Enrich' },
        Enrich: { Type: 'Parallel', Next: 'Reject', Branches: ['Risk', 'Limits'].map((name, i) => ({ StartAt: name, States: { [name]: { Type: 'Wait', Seconds: i, End: true } } })) },
        Reject: { Type: 'Fail', Error: 'OverLimit', Cause: HOSTILE }
      }
    }))
    await node.cli('rule', 'set', 'market', '--pattern', '{"symbol": ["MSFT"]}', '--target', 'flow:flow.json', '--retry', '{attempts: 1}')
    await node.post([trade('for-the-flow', { symbol: 'MSFT' })])
    await open('deadletters', { rule: 'market' })
    await row(/markettrade MSFT.*OverLimit/)
    await sees('#view code', 'sluice deadletter redrive --rule market')
    await fits('dead-letters')
    await page.locator('tbody a').first().click()
    await sees('.steps', HOSTILE)
    await fits('execution')
    assert.deepEqual((await texts('.steps b')).slice(0, 5), ['Validate', 'Enrich', 'Risk', 'Limits', 'Reject'])
    await page.locator('.steps summary').first().click()
    await sees('.steps pre', 'for-the-flow')
    await open('rules')
    await row(/^market.*flow/)
    await fits('rules')
  },
  async 'a function that is down shows its errors, their Catch, and a red breaker'() {
    const Price = { Type: 'Task', Resource: 'arn:aws:lambda:eu-west-1:123456789012:function:pricing', End: true, Catch: [{ ErrorEquals: ['States.ALL'], Next: 'Skip' }] }
    fs.writeFileSync(path.join(node.home, 'priced.json'), JSON.stringify({
      pattern: { symbol: ['MSFT'] },
      breaker: { failures: 1, pause: '1h' },
      target: { flow: JSON.stringify({ StartAt: 'Price', States: { Price, Skip: { Type: 'Succeed' } } }) }
    }))
    await node.cli('rule', 'set', 'priced', '--file', 'priced.json')
    await node.post([trade('for-the-function', { symbol: 'MSFT' })])
    await sees('.badge.bad', 'breaker open')
    await sees('[data-name=Caught]', /^1$/)
    await row(/^pricing110/)
    await fits('functions')
    await node.cli('rule', 'delete', 'priced')
  },
  async 'a raised alarm is shown, and the header is green again without it'() {
    await node.cli('rule', 'set', 'quiet', '--alarm', 'nodes_down < 1 in 1s', '--target', `http://127.0.0.1:${await freePort()}/`, '--retry', '{attempts: 1}')
    await open('alarms')
    await row(/^quietalarm/)
    await sees('#problems', 'quiet')
    await fits('alarms')
    await open('overview')
    await sees('.tile', /^Alarms raised1$/)
    await fits('problems')
    for (const name of ['quiet', 'market', 'store']) await node.cli('rule', 'delete', name, '--force', '--yes')
    await sees('#health', 'No problems')
  },
  async 'a subscription is shown with its lag'() {
    // Two frames, each after its size: Hello { protocol: 1, reads }, and Subscribe { from_first, name, session }.
    const subscribe = [0x20, 1, 0x4a, 9, ...Buffer.from('risk-desk'), 0x51, ...Array(8).fill(1)]
    const reader = net.connect(node.port, '127.0.0.1')
    reader.write(Buffer.from([6, 0x0a, 4, 0x08, 1, 0x30, 1]))
    reader.once('data', () => reader.write(Buffer.from([subscribe.length + 2, 0x22, subscribe.length, ...subscribe]))).resume()
    await open('subscriptions')
    await row(/^risk-desk(connected|behind)127.0.0.1.*\d\d,\d{3}/)
    await fits('subscriptions')
    reader.destroy()
    await until('it is deleted', async () => (await node.attempt('subscription', 'delete', 'risk-desk')).code === 0)
  },
  async 'the shares of a group are shown by member'() {
    // As above, but Subscribe has a `group` with the member's name.
    const name = Buffer.from('<img src=x>')
    const subscribe = [0x20, 1, 0x4a, 4, ...Buffer.from('team'), 0x51, ...Array(8).fill(1), 0x72, name.length + 2, 0x2a, name.length, ...name]
    const member = net.connect(node.port, '127.0.0.1')
    member.write(Buffer.from([6, 0x0a, 4, 0x08, 1, 0x30, 1]))
    member.once('data', () => member.write(Buffer.from([subscribe.length + 2, 0x22, subscribe.length, ...subscribe]))).resume()
    await page.getByRole('link', { name: 'team', exact: true }).click()
    await row(/^team \(share \d+ of 16\)(connected|behind)member 1 \(127.0.0.1:\d+\)<img src=x>.*\d,\d{3}/)
    await fits('subscriptions')
    member.destroy()
    await row(/^team \(share \d+ of 16\)unread/)
    await node.cli('subscription', 'delete', 'team')
  },
  async 'settings come with their history, and the audit trail says who changed them'() {
    for (const value of ['6400', '6500']) await node.cli('config', 'set', 'region.wait_ms', value)
    await open('settings')
    await row(/^region.wait_ms6500$/)
    assert.deepEqual((await texts('[aria-label="Last changes"] td:nth-child(3)')).slice(0, 2), ['6500', '6400'])
    const changed = await page.locator('tbody tr').count()
    await field('Also those at their defaults').click()
    await until('there are more', async () => await page.locator('tbody tr').count() > changed)
    await open('audit', { action: 'config' })
    await row(/config setok.*region.wait_ms 6500/)
    await sees('.facts', 'Root hash')
    await fits('audit')
  },
  async 'a command is copied, and keeps the focus while the page renews itself'() {
    await open('cluster')
    await page.getByRole('button', { name: 'Copy: sluice doctor' }).last().focus()
    for (let i = 0; i < 2; i++) await page.waitForResponse(/\/cluster$/)
    await page.keyboard.press('Enter')
    await until('the clipboard has it', async () => await page.evaluate(() => navigator.clipboard.readText()) === 'sluice doctor')
  },
  async 'a view whose route is absent says so'() {
    await page.route('**/alarms', route => route.continue({ url: node.url + '/absent' }), { times: 1 })
    await open('alarms')
    await sees('.error', 'there is nothing at this path')
  },
  async 'a busy node is sampled, and graphs begin with the past'() {
    const producer = node.launch('send', '--address', `127.0.0.1:${node.port}`, '--generate', '0', '--rate', '20000', '--source', 'busy')
    await open('events')
    await sees('#found', 'a sample of the newest')
    await row('busy')
    await open('overview')
    await page.reload()
    await sees('.u-legend', /into the log[\d.]+K\/s/)
    await fits('busy')
    producer.kill()
    const { timeS } = await (await fetch(node.url + '/history')).json()
    await page.locator('.u-over').first().hover({ position: { x: 1, y: 20 } })
    await sees('.u-legend', new Date(timeS[0] * 1000).toISOString().slice(11, 19))
  },
  async 'it says that the events of a stale node are not the newest'() {
    await page.route('**/metrics', route => route.fulfill({ body: 'sluice_cluster_lag_seconds +Inf\nsluice_region_unreachable_seconds 15\n' }))
    await open('events', { source: 'feed-1' })
    await sees('#found', 'This node is behind its cluster')
    await sees('#found', 'The other region is unreachable')
    await page.unroute('**/metrics')
  },
  async 'it says that the node is down, and goes on when it is back'() {
    await open('events', { source: 'feed-1' })
    await node.stop()
    await sees('#health', 'The node does not answer')
    await page.locator('main.stale').waitFor()
    await fits('node-down')
    await node.start()
    await node.post([trade('after-the-restart', { source: 'feed-1', symbol: 'GE' })])
    await row('after-the-restart')
    await page.locator('main:not(.stale)').waitFor()
  },
  async 'the example of docs/read/http-read.md follows events, also over a restart'() {
    const example = /```js\n(.*?)```/s.exec(fs.readFileSync(path.join(__dirname, '../../docs/read/http-read.md'), 'utf8'))[1]
    const prices = []
    page.on('console', message => { if (message.type() === 'log') prices.push(message.text()) })
    await page.evaluate(`{ ${example}; window.example = events }`)
    await until('it has begun', () => page.evaluate('example.readyState === EventSource.OPEN'))
    await node.post([trade('first', { price: 1 }), trade('other', { symbol: 'IBM' })])
    await until('the first price', () => prices.length > 0)
    await node.stop()
    await node.start()
    await node.post([trade('second', { price: 2 })])
    await until('the second price', () => prices.length > 1)
    assert.deepEqual(prices, ['1', '2'])
    await node.stop()
  },
  async 'it asks for a token where the node does, and pages of allowed origins send with one'() {
    const port = await freePort(), token = '0123456789abcdef'
    const site = http.createServer((_, answer) => answer.setHeader('Content-Type', 'text/html').end()).listen(port, '127.0.0.1')
    node = await Node.make('tokens', n => {
      fs.writeFileSync(path.join(n.home, 'identities'), `desk: {token: ${token}, role: admin}\n`, { mode: 0o600 })
      return {
        auth: { identities_file: path.join(n.home, 'identities') },
        http: { listen: n.url.slice('http://'.length), cors: { origins: [`http://127.0.0.1:${port}`] } }
      }
    })
    // The console's page has a route, and with one Playwright would answer the preflight itself.
    const other = await page.context().newPage()
    const send = async (origin, id) => {
      await other.goto(`http://${origin}:${port}/`)
      return other.evaluate(([url, bearer, event]) => fetch(url + '/ingest', {
        method: 'POST', headers: { 'Content-Type': 'application/json', Authorization: 'Bearer ' + bearer }, body: JSON.stringify(event)
      }).then(answer => answer.status, error => error.name), [node.url, token, trade(id)])
    }
    assert.equal(await send('127.0.0.1', 'allowed'), 200)
    // The guide's reader with a token, made to begin at the event that was just sent.
    const guide = fs.readFileSync(path.join(__dirname, '../../docs/read/http-read.md'), 'utf8')
    const follow = /```js\n(async function follow.*?)```/s.exec(guide)[1].replace('format:', 'from: "first", format:')
    const first = bearer => other.evaluate(`new Promise((got, failed) => (${follow})('${node.url}', '${bearer}', got).then(failed, failed))`)
    assert.equal((await first(token)).id, 'allowed')
    await assert.rejects(first('wrong'), /token/)
    assert.equal(await send('localhost', 'stranger'), 'TypeError')
    site.close()
    await other.close()
    await page.goto(node.url + '/#/events')
    await signIn(token)
    await sees('#events td', 'allowed')
    await page.locator('#login').waitFor({ state: 'hidden' })
    assert.deepEqual(await texts('#events td:nth-child(7)'), ['allowed'])
    for (const [name, content] of [['CSV', /^type,.*allowed/s], ['JSON', /^\{.*"allowed"/], ['Parquet', /^PAR1.*PAR1$/s]]) {
      const [download] = await Promise.all([page.waitForEvent('download'), press(name)])
      assert.match(fs.readFileSync(await download.path(), 'latin1'), content)
    }
    await node.stop()
  },
  async 'a reader sees the state of a rule, but not its definition'() {
    const token = 'the-token-of-a-reader'
    node = await Node.make('reader', n => {
      fs.writeFileSync(path.join(n.home, 'identities'), `bob: { token: ${token}, role: reader }\n`, { mode: 0o600 })
      return { auth: { identities_file: path.join(n.home, 'identities') } }
    })
    await node.cli('rule', 'set', 'store', '--pattern', '{"symbol": ["IBM"]}', '--target', `http://127.0.0.1:${await freePort()}/`)
    await page.goto(node.url)
    await signIn(token)
    await open('rules', { name: 'store' })
    await sees('[aria-label=Definition]', 'only admins may read')
    await sees('.tile', /^Delivered0$/)
    await node.stop()
  },
  async 'the archive shows the bucket and the table'() {
    node = await Node.make('archive', n => {
      const url = path.join(n.home, 'bucket')
      fs.mkdirSync(url)
      return { archive: { url, delay_s_max: 1 }, table: { url, delay_s_max: 1 } }
    })
    await node.send('--generate', '1234')
    await page.goto(node.url + '/#/cluster')
    await sees('.commands code', 'sluice send --generate')
    await page.goto(node.url + '/#/archive')
    await sees('.tile', /^In segments[\d.]+ [MG]iB$/)
    await sees('[aria-label=Bucket]', /Packs[1-9]/)
    await sees('[aria-label="Iceberg table"]', 'Rows1,234')
    await fits('archive')
    await node.stop()
  },
  async 'the lines of a feed have a table, and second copies are no loss'() {
    const port = await freePort(), [a, b, c] = [1, 2, 3].map(n => `239.1.1.${n}:${port}`)
    node = await Node.make('feeds', () => ({
      ingest: { feed_wait_ms: 50, feeds: { demo: { a: { group: a, interface: 'lo' }, b: { group: b, interface: 'lo' }, c: { group: c, interface: 'missing0' } } }, insecure: true, udp: { allow: ['127.0.0.0/8'] } }
    }))
    await page.goto(node.url)
    await node.cli('send', '--generate', '20', '--address', `${a},${b}`, '--interface', 'lo')
    await sees('.account', 'datagrams 40 = 20 read + 20 second copies')
    await row(/^democdown0020–/)
    await row(/^demobsilent for \d+ s20/)
    assert.equal(await page.locator('td', { hasText: 'second_copy' }).count(), 0)
    await fits('feeds')
    await node.stop()
  },
  async 'a node without a cluster says so'() {
    six = []
    for (const n of [1, 2, 3, 4, 5, 6]) six.push(await Node.make('six-' + n, () => ({ environment: 'trading' }), n))
    await page.goto(six[3].url + '/#/cluster')
    await problem('cluster')
    await sees('.commands code', 'sluice cluster init')
    await fits('waiting')
  },
  async 'it shows both regions, and what a failover would lose'() {
    await six[0].cli('cluster', 'init', ...six.map(n => `${n.number}=${n.peer}`))
    await until('the cluster is healthy', async () => (await six[0].attempt('cluster', 'status')).code === 0)
    await six[3].send('--generate', '2000')
    await sees('.region', /Region 1, active.*node 1.*node 2.*node 3/)
    await sees('.region', /Region 2, standby.*would lose nothing now.*node 4.*node 5.*node 6/)
    await sees('.member', /node 4.*Zone\S+Version\d+\.\d+\.\d+Certificate(none|until 2)/)
    await sees('#node', 'node 4, region 2')
    await sees('.commands code', 'sluice cluster switchover --to 2')
    await sees('#health', 'No problems')
    await fits('six')
  },
  async 'a switchover is offered only while the cluster would carry it out'() {
    await six[5].stop()
    await sees('[aria-label="What to do"]', 'Start node 6 again')
    assert.doesNotMatch((await texts('.commands code')).join(), /switchover/)
    await fits('standby-down')
    await six[5].start()
    await sees('.commands code', 'sluice cluster switchover --to 2')
    await sees('#health', 'No problems')
  },
  async 'it shows a region that is down, and its command brings the cluster back'() {
    for (const n of six.slice(0, 3)) await n.stop('SIGKILL')
    await sees('.region', /Region 1, active3 of its 3 nodes do not answer.*node 1 silent.*node 2 silent.*node 3 silent/)
    await page.locator('#health a.critical[href="#/cluster"]').waitFor()
    await sees('.commands code', /^sluice cluster failover --to 2$/)
    await sees('#problems > :first-child code', 'sluice cluster failover --to 2 --dry-run')
    const { y, height } = await page.getByRole('button', { name: 'Copy: sluice cluster failover --to 2', exact: true }).boundingBox()
    assert(y + height < page.viewportSize().height, 'the command is in sight')
    assert.doesNotMatch((await texts('.commands code')).join(), /--generate|switchover|transfer|config set/)
    await fits('region-down')
    const words = (await texts('.commands code')).find(text => text.endsWith('--to 2')).split(' ').slice(1)
    await until('the failover is done', async () => (await six[3].attempt(...words, '--yes')).code === 0)
    await sees('.region', /Region 2, active.*node 4/)
    await sees('.commands code', 'sluice cluster rejoin')
  },
  async 'the fields of an own message are text with all digits, and a body that does not fit says why beside its good fields'() {
    const own = await Node.make('own')
    const send = (id, ...body) => own.post([{ type: 'execution', source: 'oms', id, timestamp: new Date().toISOString(), bodyBase64: Buffer.from(body).toString('base64') }])
    fs.writeFileSync(path.join(own.home, 'firm.proto'), `syntax = "proto3";
      message Leg { uint64 size = 1; }
      message Execution { string account = 1; int64 qty = 2; Leg leg = 3; repeated uint64 fills = 4; }`)
    await own.cli('config', 'set', 'type.execution', '64')
    await send('early', 10, 1, 255, 16, 5)
    await own.cli('schema', 'set', 'execution', 'firm.proto', 'Execution')
    const long = [0x81, ...Array(6).fill(0x80), 0x10] // 2^53 + 1
    await send('good', 10, HOSTILE.length, ...Buffer.from(HOSTILE), 16, ...long, 26, 9, 8, ...long, 34, 9, 7, ...long)
    await page.goto(own.url + '/#/events')
    await row('good')
    assert.deepEqual(await texts('td[data-name=Fields]'), [
      `account: ${HOSTILE}, qty: 9007199254740993, leg.size: 9007199254740993, fills: [7,9007199254740993]`,
      'Does not fit its schema: execution.account is not UTF-8. qty: 5, fills: []'])
    await fits('own-message')
    await open('events', { where: '{"execution": {"account": [{"prefix": "<"}]}}' })
    await sees('#found', 'do not fit the schema')
    assert.equal((await texts('td[data-name=Fields]')).length, 1)
  }
}

run(tests, opened => { page = opened })
