// test_record.js - the console shows where the record is incomplete, in one range and one zone. The tests share a node,
// which has three hours of trades from a producer that has lost two runs of batches.
'use strict'

const assert = require('node:assert')
const fs = require('node:fs')
const net = require('node:net')
const path = require('node:path')
const { field, fits, open, press, row, run, sees, texts, trade } = require('./browser')
const { Node, WAIT_MS, until } = require('./nodes')

const MINUTE = 60000, DAY = 86400000
const BEGIN = Math.floor(Date.now() / DAY - 2) * DAY + 14 * 60 * MINUTE // 14:00 UTC, two days ago
const DATE = new Date(BEGIN).toISOString().slice(0, 10)
const LOST = [[50, 58], [121, 125]] // the minutes from and before which the batches are lost
let page, node

const at = minutes => new Date(BEGIN + minutes * MINUTE).toISOString()
const fields = () => Promise.all(['From', 'To'].map(name => field(name).inputValue()))
const lane = source => page.locator('.lane', { has: page.locator('b', { hasText: source }) })

// Protobuf: a number, and the three kinds of fields.
const varint = n => (n < 128 ? [n] : [n % 128 + 128, ...varint(Math.floor(n / 128))])
const sized = bytes => [...varint(bytes.length), ...bytes]
const whole = (tag, n) => [tag << 3, ...varint(n)]
const part = (tag, bytes) => [tag << 3 | 2, ...sized(Buffer.from(bytes))]
const time = (tag, ms) => [tag << 3 | 1, ...new Uint8Array(new BigUint64Array([BigInt(ms) * 1000000n]).buffer)]

// The batch of one minute has ten trades.
async function sendMinute(minute, { sources = ['nasdaq'], producer = 'gateway-a' } = {}) {
  const events = Array.from({ length: 10 }, (_, n) => minute * 10 + n).flatMap(i => {
    const cents = Math.round(18700 + i / 9 + 60 * Math.sin(i / 170) + 25 * Math.sin(i / 37) + 9 * Math.sin(i * 1.7))
    return part(1, [...whole(1, 1), ...part(2, sources[i % sources.length]), ...part(3, 'T-' + i), ...time(4, BEGIN + i * 6000), ...part(5, 'AAPL'),
      ...part(6, [...whole(1, 2 * cents), ...whole(2, 2), ...whole(3, 100 + i * i % 900)])])
  })
  const body = Buffer.from([...events, ...part(2, producer), ...whole(3, minute + 1), ...whole(5, 1)])
  await until('the node takes the batch', async () =>
    (await fetch(node.url + '/ingest', { method: 'POST', headers: { 'Content-Type': 'application/x-protobuf' }, body })).status !== 503)
}

// The minutes at which the marks of an axis begin and end.
const marked = async (marks, first, last) => (await marks.locator('.band').evaluateAll(bands => bands.map(b => ['x', 'width'].map(name => parseFloat(b.getAttribute(name))))))
  .map(([x, width]) => [x, x + width].map(hundredths => Math.round(first + hundredths / 100 * (last - first))))

// A collector's report of the numbers that its streams have had, each with the minutes of the first and the last one.
function report(source, ranges) {
  const socket = net.connect(node.port, '127.0.0.1').resume()
  socket.write(Buffer.from([...sized(part(1, whole(1, 1))), ...sized(part(6, [...part(2, source), ...part(3, [...part(1, source), ...part(2, 'host-a'), ...whole(3, 1)]),
    ...ranges.flatMap(([symbol, first, last, from, to]) => part(5, [...part(1, `${source}/${symbol}/trades`), ...whole(4, first), ...whole(5, last),
      ...time(6, BEGIN + from * MINUTE), ...time(7, BEGIN + to * MINUTE)]))]))]))
  return socket
}

const verdicts = () => texts('.lane:has(b) > div:first-child')

// A page whose clock stands still unless the test moves it, so the machine's speed does not matter.
async function stoppedPage() {
  const other = await page.context().browser().newPage()
  other.setDefaultTimeout(WAIT_MS)
  await other.clock.install({ time: 0 })
  await other.clock.pauseAt(Date.now())
  return other
}

const listed = async query => (await (await fetch(`${node.url}/gaps?${query}`)).json()).gaps

const tests = {
  async 'a chart marks its gaps, and each mark leads to its gap'() {
    node = await Node.make('record')
    await node.cli('config', 'set', 'skew.past_ms', String(7 * DAY))
    await node.cli('config', 'set', 'gaps.wait_ms', '10')
    for (let minute = 0; minute < 180; minute++) if (!LOST.some(([from, to]) => minute >= from && minute < to)) await sendMinute(minute)
    await until('the gaps are open', async () => (await listed('show=open')).length === 2)
    await page.goto(node.url + '/#/events?symbol=AAPL')
    await sees('#bars', 'this time has 2 gaps')
    assert.deepEqual(await marked(page.locator('.marks'), 0, 180), LOST)
    await sees('#total', '1,680 events.')
    await fits('gap-chart') // the upper 904 pixels are docs/operate/web-page.png
    await page.locator('.mark .tab').first().click()
    await row(/^nasdaqgateway-a151588 batches.*open/)
    assert.equal(await page.locator('tbody tr').count(), 1)
    assert.deepEqual(await fields(), [DATE + ' 14:49:54', DATE + ' 14:58:01'])
  },
  async 'a chart marks withdrawn events until they are replaced'() {
    const trades = Array.from({ length: 60 }, (_, i) => trade('M-' + i, { source: 'vendor', symbol: 'MSFT', timestamp: at(200 + i) }))
    await node.post(trades)
    await node.cli('withdraw', 'add', 'vendor', '--from', at(220), '--to', at(231), '--yes')
    await open('events', { symbol: 'MSFT', from: at(200), to: at(260) })
    await sees('#bars', 'It lacks 11 withdrawn events')
    assert.deepEqual(await marked(page.locator('.marks'), 200, 260), [[220, 230]])
    await fits('withdrawn-chart')
    await page.locator('.mark .tab').click()
    await row(/^vendor111 events/)
    await node.post(trades.slice(20, 31).map(t => ({ ...t, id: t.id + '~2' })))
    await open('events', { symbol: 'MSFT', from: at(200), to: at(260) })
    await sees('#total', '60 events')
    assert.equal(await page.locator('.mark').count(), 0)
  },
  async 'a drag puts its range into From and To, where other controls keep it'() {
    const range = [DATE + ' 14:12:00', DATE + ' 14:13:00']
    await open('events', { symbol: 'AAPL', from: at(10), to: at(16) })
    const { x, y, width } = await page.locator('.u-over').boundingBox()
    await page.mouse.move(x + width * 2 / 6, y + 50)
    await page.mouse.down()
    await page.mouse.move(x + width * 3 / 6, y + 50, { steps: 2 })
    await page.mouse.up()
    await sees('#total', /^10 events/)
    assert.deepEqual(await fields(), range)
    await field('Pause').click()
    await page.locator('[name=paused][checked]').waitFor()
    await page.locator('[name=length]').selectOption('30s')
    await sees('#bars', '2 bars of 30s')
    assert.deepEqual(await fields(), range)
    const [download] = await Promise.all([page.waitForEvent('download'), press('JSON')])
    assert.equal(fs.readFileSync(await download.path(), 'utf8').trim().split('\n').length, 10)
    await press('Whole range')
    await sees('#total', '1,680 events')
    assert.deepEqual(await fields(), ['', ''])
  },
  async "a collector's gap is shown at its source, and only in the charts that it concerns"() {
    await node.post([0, 30].map(m => trade('K-' + m, { source: 'kraken', symbol: 'BTC/USD', timestamp: at(300 + m) })))
    await node.post([0, 30].map(m => trade('E-' + m, { source: 'kraken', symbol: 'ETH/USD', timestamp: at(300 + m) })))
    const socket = report('kraken', [['BTC/USD', 1, 9, 300, 310], ['BTC/USD', 15, 20, 315, 330], ['ETH/USD', 1, 20, 300, 330]])
    await open('gaps', { source: 'kraken', from: at(300), to: at(360) })
    await row(/^krakenkraken\/BTC\/USD\/trades–10145 numbers.*open/)
    socket.end()
    assert.deepEqual(await marked(lane('kraken'), 300, 360), [[310, 315]])
    await open('events', { symbol: 'BTC/USD', from: at(300), to: at(360) })
    assert.deepEqual(await marked(page.locator('.marks'), 300, 360), [[310, 315]])
    await open('events', { symbol: 'ETH/USD', from: at(300), to: at(360) })
    await sees('#bars', '2 bars')
    assert.equal(await page.locator('.mark').count(), 0)
    await open('overview')
    await row('krakenhost-a')
  },
  async 'a day has a timeline for each source, with open, filled and accepted gaps'() {
    await node.cli('gaps', 'accept', 'gateway-a', '51')
    for (let minute = LOST[1][0]; minute < LOST[1][1]; minute++) await sendMinute(minute)
    await until("the producer's gaps are closed", async () => (await listed('show=open&producer=gateway-a')).length === 0)
    await open('gaps', { from: at(24 * 60) })
    await page.getByRole('link', { name: 'Previous day' }).click()
    await sees('.lane', /^kraken 4 events! gaps 1 open gap/)
    assert.deepEqual(await fields(), [DATE, at(24 * 60).slice(0, 10)])
    assert.deepEqual(await verdicts(), ['kraken 4 events! gaps 1 open gap', 'nasdaq 1,720 events! gaps 1 accepted gap',
      'vendor 60 events? unknown (not watched)', 'producer gateway-a1 accepted gap'])
    assert.deepEqual(await marked(lane('gateway-a'), -14 * 60, 10 * 60), LOST.toReversed())
    assert.deepEqual((await texts('[data-name=State]')).map(text => text.split(' ')[0]), ['open', 'accepted', 'filled'])
    await fits('timelines')
    await open('gaps', { from: at(100), to: at(170) })
    assert.deepEqual(await verdicts(), ['nasdaq 700 events? unknown (not watched)', 'producer gateway-aall batches arrived where tracked'])
    await open('gaps', { from: at(300), to: at(309) })
    assert.deepEqual(await verdicts(), ['kraken 2 events✓ complete'])
  },
  async 'a range without From says that it leaves out older sources, and each kind of period has its own colour'() {
    await node.post([trade('O-1', { source: 'older', symbol: 'OLD', timestamp: at(-120) })])
    await open('gaps', { 'time-zone': 'UTC' })
    await sees('.note', `Sources without events since ${DATE} 14:49:54.000 are left out`)
    assert.equal(await lane('older').count(), 0)
    const colours = await page.locator('.keys .key').evaluateAll(keys => keys.map(key => getComputedStyle(key, '::before').backgroundColor))
    assert.equal(new Set(colours).size, 8)
  },
  async "a chart tells its own gaps from the log's others, and writes a huge volume as a power"() {
    await node.post([trade('H-1', { symbol: 'HUGE', timestamp: at(400), size: 9.01e15 })])
    await open('events', { symbol: 'HUGE' })
    await sees('#bars', /The volume is 9\.01E15\. The log has 1 gap before or after this chart\.$/)
    await sees('#found', 'the log has 1 gap')
  },
  async 'an open chart and its table follow a withdrawal as soon as the count does'() {
    await node.post([0, 1, 2].map(i => trade('W-' + i, { source: 'wrong', symbol: 'WRONG', timestamp: at(410 + i) })))
    const other = await stoppedPage(), says = (selector, hasText) => other.locator(selector, { hasText }).waitFor()
    await other.route(/\/bars/, async route => {
      await says('#total', '3 events')
      await other.clock.runFor(1400) // so the chart pauses for half a minute
      await route.continue()
    }, { times: 1 })
    await other.goto(`${node.url}/#/events?symbol=WRONG&length=1m&from=${at(410)}&to=${at(420)}`)
    await says('#bars', '3 bars')
    await node.cli('withdraw', 'add', 'wrong', '--from', at(411), '--to', at(412), '--yes')
    await other.clock.runFor(1500)
    await says('#total', '2 events. 1 withdrawn.')
    await says('#bars', /2 bars.*It lacks 1 withdrawn event/)
    await says('#found', 'It lacks 1 withdrawn event')
    await other.close()
  },
  async 'another zone keeps the range, and Why has its times in that zone'() {
    await open('events', { symbol: 'AAPL', from: DATE + ' 14:12:00', to: DATE + ' 14:13:00', 'time-zone': 'UTC' })
    await field('Zone').fill('Asia/Tokyo')
    await press('Find')
    await sees('th', 'Time (Asia/Tokyo)')
    assert.deepEqual(await fields(), [DATE + ' 23:12:00', DATE + ' 23:13:00'])
    await sees('#total', /^10 events/)
    await open('why', { source: 'nasdaq', id: 'T-120' })
    await sees('.facts', `timestamp${DATE}T23:12:00.000000000+09:00`)
    await sees('.story', '+09:00')
    assert.doesNotMatch(await page.locator('#view').innerText(), /\dZ/)
  },
  async "fields, axis and table have the cluster's zone, until the user chooses another"() {
    await node.cli('config', 'set', 'time.zone', 'Asia/Tokyo')
    await page.evaluate(() => sessionStorage.clear())
    await open('events', { symbol: 'AAPL' })
    await page.reload()
    await sees('th', 'Time (Asia/Tokyo)')
    for (const [zone, hours] of [['Asia/Tokyo', 9], ['-03:30', -3.5]]) {
      const shown = minutes => at(minutes + 60 * hours).slice(0, 23).replace('T', ' ')
      await open('events', { symbol: 'AAPL', length: '1m' })
      await field('Zone').fill(zone)
      await press('Find')
      await sees('.u-legend', zone + shown(179).slice(0, 19))
      await sees('#events td', shown(179.9))
      await field('From').fill((await texts('#events td:first-child'))[2])
      await press('Find')
      await sees('#total', /^3 events/)
      assert.equal(new URLSearchParams(page.url().split('?')[1]).get('time-zone'), zone)
    }
    await open('settings')
    await sees('th', 'Time (-03:30)')
    await open('events', { 'time-zone': 'Mars/Olympus' })
    await sees('.error', 'no zone "Mars/Olympus". Times are in -03:30')
    await field('Zone').fill('')
    await press('Find')
    await sees('th', 'Time (Asia/Tokyo)')
  },
  async 'a time of the hour that clocks show twice finds its event, too'() {
    const file = path.join(node.home, 'autumn.json')
    fs.writeFileSync(file, ['05:30', '06:30'].map(hour => JSON.stringify(trade(hour, { symbol: 'FALL', timestamp: `2024-11-03T${hour}:00Z` })) + '\n').join(''))
    await node.send(file)
    await open('events', { symbol: 'FALL', 'time-zone': 'America/New_York' })
    const times = await texts('#events td:first-child')
    assert.deepEqual(times, ['2024-11-03T01:30:00.000-05:00', '2024-11-03T01:30:00.000-04:00'])
    await field('From').fill(times[0])
    await press('Find')
    await sees('#total', /^1 event\./)
  },
  async 'the audit trail takes the times that commands take'() {
    await open('audit', { action: 'config', from: 'yesterday' })
    await row(/config setok.*time.zone/)
    await open('audit', { action: 'config', to: '2 days ago' })
    await sees('.empty', 'The trail has no such entry')
  },
  async 'an empty result says what was searched, and offers a similar symbol'() {
    await open('events', { symbol: 'aapl ', type: 'trade', from: DATE, 'time-zone': 'UTC' })
    await sees('#events', `There is no event with the symbol "aapl " and the type trade from ${DATE} (UTC).`)
    await sees('#total', '0 events. The log has no events of the symbol "aapl ". Did you mean "AAPL"?')
    await fits('nothing-found')
    await page.locator('#total a').click()
    await sees('#total', '1,720 events')
  },
  async 'a symbol that has only order books is listed'() {
    await node.post([{ type: 'orderbook', source: 'depth', id: 'O-1', symbol: 'DEEP', timestamp: at(0), bids: [{ price: 1, size: 2 }], asks: [{ price: 3, size: 4 }] }])
    await open('symbols', { 'time-zone': 'UTC' })
    await row(new RegExp(`^DEEP.*${DATE} 14:00:00`))
  },
  async 'the list of events is renewed within two seconds, also if it was opened by its address or the machine is busy'() {
    const other = await stoppedPage()
    await other.goto(node.url + '/#/events')
    await other.locator('#node', { hasText: 'leader' }).waitFor()
    await other.clock.runFor(1000) // until the second metrics
    await other.locator('#events td').first().waitFor()
    await node.post([trade('a-slow-one')])
    let held
    await other.route(/order=newest/, route => { held = route }, { times: 1 })
    await other.clock.runFor(1500)
    await until('the list is asked for', () => held)
    await other.clock.runFor(250)
    await held.continue()
    await other.locator('#events td', { hasText: 'a-slow-one' }).waitFor()
    await node.post([trade('the-newest')])
    await other.clock.runFor(1750)
    await other.locator('#events td', { hasText: 'the-newest' }).waitFor()
    await other.close()
  },
  async "a producer's gaps concern only its sources, and the worst kind is on top"() {
    node = await Node.make('sources')
    const sources = ['one', 'three', 'two'], range = { from: at(0), to: at(10) }
    await node.cli('config', 'set', 'gaps.wait_ms', '10')
    for (const minute of [0, 1, 2, 8, 9]) await sendMinute(minute, { sources })
    await node.post([0, 2.9].map(minute => trade('V-' + minute, { source: 'vendor', timestamp: at(minute) })))
    await until('the gap is open', async () => (await listed('show=open')).length === 1)
    await sendMinute(5, { sources })
    await page.goto(node.url)
    await open('gaps', range)
    assert.deepEqual(await texts('.lane:has(b) .note'), [...Array(3).fill('! gaps 2 open gaps'), '? unknown (not watched)', '2 open gaps'])
    assert.deepEqual(await lane('gateway-a').locator('.mark').evaluateAll(marks => marks.map(mark => mark.classList[1])), ['filled', 'open', 'open'])
    await fits('producers')
    for (const minute of [3, 4, 6, 7]) await sendMinute(minute, { sources })
    await sees('.lane', 'gateway-aall batches arrived')
    assert.deepEqual(await texts('.lane:has(a) > div:has(a) .note'), Array(4).fill('? unknown (not watched)')) // its events were old
  },
  async 'time that retention or a prune may have removed is not called whole'() {
    const range = { from: at(0), to: at(10) }
    await node.cli('config', 'set', 'retention.days.trade', '1', '--yes')
    await open('gaps', range)
    await sees('.lane', 'gateway-aall batches arrived') // its events are old, but were stored just now
    const other = await page.context().browser().newPage()
    await other.clock.setFixedTime(Date.now() + 2 * DAY)
    await other.goto(page.url())
    await other.locator('.lane', { hasText: 'gateway-aevents may have been removed' }).waitFor({ timeout: WAIT_MS })
    await other.close()
    const { ingestionId } = await (await fetch(node.url + '/events/one/T-21')).json()
    await node.cli('log', 'prune', '--before', ingestionId.split('-')[1], '--yes')
    await sees('.lane', 'gateway-aevents may have been removed')
    assert.deepEqual(await marked(page.locator('.mark.removed'), 0, 10), [[0, 10]])
    await node.stop()
  },
  async "a calendar has each source's days by their states, and a day opens its timeline"() {
    node = await Node.make('calendar')
    await node.cli('config', 'set', 'gaps.wait_ms', '10')
    const hostile = '<img src=x>', file = path.join(node.home, 'vendor.json'), days = source => page.getByRole('region', { name: source }).locator('a.day').allTextContents()
    for (const minute of [0, 1, 2]) await sendMinute(minute, { sources: ['whole'], producer: 'gateway-w' })
    for (const minute of [0, 2]) await sendMinute(minute, { sources: [hostile], producer: 'gateway-h' })
    await node.post([trade('K', { source: 'kraken', symbol: 'BTC/USD', timestamp: at(0) })])
    const socket = report('kraken', [['BTC/USD', 1, 9, -15 * 60, 11 * 60]])
    fs.writeFileSync(file, ['02-29', '03-01', '03-04', '03-05'].map(day => JSON.stringify(trade(day, { source: 'vendor', timestamp: `2024-${day}T15:00:00Z` })) + '\n').join(''))
    await node.send(file)
    await node.cli('withdraw', 'add', 'vendor', '--from', '2024-03-04T00:00Z', '--to', '2024-03-05T00:00Z', '--yes')
    await until('the gap is open, and the stream is known', async () =>
      (await listed('show=open')).length === 1 && (await (await fetch(node.url + '/gaps?show=runs')).text()).includes('kraken/'))
    socket.end()
    await page.goto(node.url)
    await open('coverage', { from: at(1), to: at(2), 'time-zone': 'UTC' }) // the whole day counts
    const day = Number(DATE.slice(8))
    assert.deepEqual(await Promise.all(['whole', hostile, 'kraken'].map(days)), [[day + '?'], [day + '!'], [day + '✓']])
    await open('coverage')
    await fits('calendar')
    await page.getByRole('region', { name: hostile }).getByRole('link', { name: `${DATE}: gaps (open gap)` }).click()
    await row(/^<img src=x>gateway-h/)
    assert.deepEqual(await fields(), [DATE, at(24 * 60).slice(0, 10)])
    assert.deepEqual(await verdicts(), [hostile + ' 20 events! gaps 1 open gap', 'producer gateway-h1 open gap'])
    await open('coverage', { source: 'vendor', calendar: 'us_equities', from: '2024-02-29', to: '2024-03-06' })
    assert.deepEqual((await days('vendor')).filter(text => !text.endsWith('–')), ['29↓', '1↓', '4×', '5↓'])
  },
  async 'a mistyped or untracked source is not said to have no gap'() {
    for (const view of ['gaps', 'coverage']) {
      await open(view, { source: 'vendr', from: DATE })
      await sees('#view :is(.error, .bad)', 'vendr')
      assert.doesNotMatch(await page.locator('#view').innerText(), /No gap/)
    }
    await open('gaps', { source: 'vendor', from: DATE })
    await sees('.empty', 'Nothing of this choice is tracked')
  },
  async 'a restarted node without a leader does not claim that nothing is missing'() {
    const nodes = []
    for (const n of [1, 2, 3]) nodes.push(await Node.make('three-' + n, undefined, n))
    node = nodes[0]
    await node.cli('cluster', 'init', ...nodes.map(n => `${n.number}=${n.peer}`))
    for (const minute of [0, 2]) await sendMinute(minute)
    await Promise.all(nodes.map(n => n.stop('SIGKILL')))
    await node.start()
    await page.goto(node.url + '/#/gaps')
    await sees('#view .bad', 'may not know all gaps')
    assert.doesNotMatch(await page.locator('#view').innerText(), /Nothing was found|is tracked|No gap|Open gaps|where tracked/)
  }
}

run(tests, opened => { page = opened })
