// test_events.js - the view of events shows what has changed and what is missing, follows the present, and keeps its range
// and zone. The tests share a node, but each sends its own events.
'use strict'

const assert = require('node:assert')
const crypto = require('node:crypto')
const http = require('node:http')
const path = require('node:path')
const { field, fits, open, press, row, run, sees, texts, trade } = require('./browser')
const { Node, WAIT_MS, freePort, until } = require('./nodes')

const MINUTE = 60000, DAY = 86400000
const BEGIN = Math.floor(Date.now() / DAY - 2) * DAY + 14 * 60 * MINUTE // 14:00 UTC, two days ago
const DATE = new Date(BEGIN).toISOString().slice(0, 10)
let page, node

const at = minutes => new Date(BEGIN + Math.round(minutes * MINUTE)).toISOString()
const fields = () => Promise.all(['From', 'To', 'Zone'].map(name => field(name).inputValue()))
const parameter = name => new URLSearchParams(page.url().split('?')[1]).getAll(name)
const choose = name => page.getByRole('link', { name, exact: true }).click()

// Ten in each minute.
const trades = (symbol, n, more) => Array.from({ length: n }, (_, i) =>
  trade(`${symbol}-${i}`, { symbol, tradeId: String(i), timestamp: at(i / 10), price: (50 + Math.sin(i / 9) + i % 3 / 4).toFixed(2), ...more }))
const quotes = (symbol, minutes, source) => Array.from({ length: 30 * minutes }, (_, i) =>
  ({ type: 'quote', source, id: `${symbol}-Q${i}`, symbol, timestamp: at(i / 30), bidPrice: 49 + i % 4, askPrice: 50 + i % 4, bidSize: 1, askSize: 1 }))

async function find(values) {
  for (const [name, value] of Object.entries(values)) await field(name).fill(value)
  await page.locator('form').last().evaluate(form => { form.dataset.old = '' })
  await press('Find')
  await page.locator('#view form:not([data-old])').waitFor()
}

async function drag(from, to) {
  const { x, y, width } = await page.locator('.u-over').boundingBox()
  await page.mouse.move(x + width * from, y + 100)
  await page.mouse.down()
  await page.mouse.move(x + width * to, y + 100, { steps: 2 })
  await page.mouse.up()
}

const coversChart = kind => page.locator(`.marks .${kind} .band[x="0%"][width="100%"]`).waitFor()

// A WebSocket server that answers the first message of a client with these messages. Returns its URL.
async function replay(messages) {
  const port = await freePort()
  http.createServer((_, response) => response.writeHead(404).end()).on('upgrade', (request, socket) => {
    const key = crypto.hash('sha1', request.headers['sec-websocket-key'] + '258EAFA5-E914-47DA-95CA-C5AB0DC85B11', 'base64')
    socket.on('error', () => {}).write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${key}\r\n\r\n`)
    socket.once('data', () => {
      for (const text of messages.map(message => Buffer.from(JSON.stringify(message))))
        socket.write(Buffer.from([0x81, ...(text.length < 126 ? [text.length] : [126, text.length >> 8, text.length & 255]), ...text]))
    })
  }).listen(port, '127.0.0.1')
  return `ws://127.0.0.1:${port}`
}

const tests = {
  async 'a node starts'() {
    node = await Node.make('events')
    await node.cli('config', 'set', 'skew.past_ms', String(7 * DAY))
    await node.cli('config', 'set', 'gaps.wait_ms', '10')
    await page.goto(node.url)
    await sees('#health', 'No problems')
  },
  async 'the mark of a withdrawal survives a zoom, with quotes and without any price'() {
    await node.post([...trades('ZOOM', 100, { source: 'wrong' }), ...quotes('ZOOM', 10, 'quotes')])
    await node.cli('withdraw', 'add', 'wrong', '--from', at(4), '--to', at(6), '--yes')
    await open('events', { symbol: 'ZOOM', from: at(0), to: at(10) })
    await sees('#bars', /from trades.*It lacks 20 withdrawn events/)
    await drag(0.45, 0.55)
    await sees('#bars', /mid prices of quotes.*It lacks 10 withdrawn events/)
    await coversChart('withdrawn')
    await fits('zoomed')
    await open('events', { symbol: 'ZOOM', type: 'trade', from: at(5.01), to: at(5.09) }) // between two withdrawn trades
    await sees('#bars', 'This range has no prices')
    await coversChart('withdrawn')
  },
  async "a collector's gap in a recorded feed is marked, and survives a zoom"() {
    const message = n => ({ channel: 'trade', type: 'update', data: [{ symbol: 'BTC/USD', side: 'sell', price: 94 + n % 5, qty: 1.5, trade_id: 1000 + n, timestamp: at(n / 10) }] })
    const url = await replay([{ method: 'subscribe', success: true, result: { channel: 'trade', symbol: 'BTC/USD' } },
      ...Array.from({ length: 100 }, (_, n) => n).filter(n => n < 40 || n >= 60).map(message)])
    await node.post(quotes('BTC/USD', 10, 'kraken'))
    const collector = node.launch('collect', 'kraken', 'BTC/USD', '--channels', 'trades', '--url', url, '--rest-url', url.replace('ws', 'http'),
      '--address', `127.0.0.1:${node.port}`, '--state', path.join(node.home, 'collector'))
    await open('gaps', { source: 'kraken', from: at(0), to: at(10) })
    await row(/^krakenkraken\/BTC\/USD\/trades–1,?0401,?05920 numbers/)
    collector.kill()
    await open('events', { symbol: 'BTC/USD', from: at(0), to: at(10) })
    await sees('#bars', /from trades.*this time has 1 gap/)
    await drag(0.45, 0.55)
    await sees('#bars', /mid prices of quotes.*this time has 1 gap/)
    await coversChart('mark')
    await open('events', { symbol: 'BTC/USD', type: 'quote', from: at(0), to: at(10) })
    await sees('#bars', 'mid prices of quotes')
    assert.equal(await page.locator('.mark').count(), 0)
  },
  async 'a cancel and a late correction are marked and counted in the table, the chart and Why'() {
    const later = { symbol: 'FIX', timestamp: at(300) }
    await node.post([...trades('FIX', 70, { price: 50 }).with(68, trade('<img src=x>', { symbol: 'FIX', tradeId: '68', timestamp: at(6.8), price: 51 })),
      ...[68, 18, 0].map(i => ({ type: 'trade', source: 'feed-1', id: 'bust-' + i, cancels: String(i), ...later })), trade('fix', { corrects: '66', price: 52.5, ...later })])
    await open('events', { symbol: 'FIX', from: at(0), to: at(7) })
    await sees('#total', /^67 events\. ×\s3 cancelled\. Δ\s1 corrected\.$/)
    await sees('#bars', /×\s3 cancelled\. Δ\s1 corrected\./)
    assert.deepEqual(await texts('.change text'), ['×', 'Δ', '×', '×'])
    await row(/trade correctedFIX50 52\.5100feed-1FIX-66/)
    assert.deepEqual(await texts('#events s'), ['51', '100', '50'])
    await fits('changes')
    const ids = await texts('#events [data-name=Id]')
    await choose('Older')
    await row(/trade cancelledFIX50100feed-1FIX-0/)
    assert.deepEqual([...ids, ...await texts('#events [data-name=Id]')], Array.from({ length: 70 }, (_, i) => (i === 1 ? '<img src=x>' : `FIX-${69 - i}`)))
    await page.locator('.change text').nth(1).click()
    await sees('.lead', /^corrected The event FIX-66 .* but it is corrected\. See 1-/)
    await sees('.facts', 'price50 52.5size100')
    await fits('why-corrected')
    await open('events', { symbol: 'FIX', from: at(0), to: at(0.05) })
    await sees('#bars', /^This range has no prices\. ×\s1 cancelled/)
    await choose('cancelled')
    await sees('.story', /^cancelledby the event 1-/)
  },
  async 'a chart of the present follows new bars and their revisions without asking again'() {
    const now = Math.floor(Date.now() / MINUTE) * MINUTE, live = (id, ms, more) => trade(id, { symbol: 'LIVE', tradeId: id, timestamp: new Date(ms).toISOString(), ...more })
    await node.post([live('L-1', now - MINUTE, { price: 7 })])
    const other = await page.context().browser().newPage(), says = (selector, hasText) => other.locator(selector, { hasText }).waitFor({ timeout: WAIT_MS })
    await other.clock.install({ time: 0 })
    await other.clock.pauseAt(Date.now()) // so the page never asks again
    await other.goto(`${node.url}/#/events?symbol=LIVE&length=1m`)
    await says('#live', 'following')
    await node.post([live('L-2', now, { price: 8.25 })])
    await says('#bars', '2 bars of 1m, from trades. The volume is 200')
    await node.post([{ ...live('L-3', now), price: undefined, size: undefined, cancels: 'L-2' }])
    await says('#bars', '1 bar of 1m')
    await other.close()
    for (const query of [{ paused: 'on' }, { to: '1s ago' }]) {
      const asked = [], listen = request => asked.push(request.url())
      page.on('request', listen)
      await open('events', { symbol: 'LIVE', ...query })
      await sees('#bars', '1 bar')
      page.off('request', listen)
      assert.deepEqual(asked.filter(url => url.includes('follow')), [])
    }
  },
  async 'a symbol with a book shows its depth, now and at the end of the range, and says if it is doubtful'() {
    const book = (id, minute, more) => ({ type: 'orderbook', source: 'depth', id, symbol: 'DEEP', timestamp: at(minute), sequence: id, ...more })
    const levels = sign => Array.from({ length: 12 }, (_, i) => ({ price: 64000.5 + sign * (i + 1), size: 1 + i * i % 7 }))
    await node.post([book('1', 0, { isSnapshot: true, bids: levels(-1), asks: levels(1) }), ...trades('DEEP', 50, { source: 'depth' })])
    await open('events', { symbol: 'DEEP' })
    await sees('.depth', /^DepthSizeBid163999\.5263998\.5.*AskSizeDepth64001\.51/)
    assert.equal(await page.locator('.depth tbody tr').count(), 20)
    await fits('depth')
    await node.post([book('5', 2, { bids: [{ price: 64000, size: 9 }] })])
    await sees('.depth', /^DepthSizeBid964000/)
    await sees('[aria-label="Order book"] .bad', 'It is doubtful')
    await open('events', { symbol: 'DEEP', to: at(1) })
    await sees('.depth', /^DepthSizeBid163999\.5/)
    await open('events', { symbol: 'DEEP', source: 'nobody' })
    await sees('#total', '0 events')
    assert(await page.getByRole('heading', { name: 'Order book' }).isHidden())
  },
  async 'a zone may have any case and blanks, and no zone moves the range'() {
    await node.post(trades('ZONE', 30))
    await open('events', { 'time-zone': 'UTC' })
    await find({ Symbol: ' ZONE ', From: ` ${DATE} 14:01 `, To: `${DATE} 14:02\t`, Zone: ' UTC ' })
    await sees('#total', /^10 events/)
    for (const [typed, zone] of [['america/new_york', 'America/New_York'], ['asia/kolkata', 'Asia/Kolkata'], ['Mars/Olympus', 'Asia/Kolkata'], ['+09:00', '+09:00']]) {
      await find({ Zone: typed })
      await sees('th', `Time (${zone})`)
      await sees('#total', /^10 events/)
      await row('ZONE-19')
    }
    await find({ To: 'never' })
    await sees('#found .error', /^"To": 'never' is no time/)
    await find({ Zone: 'UTC' })
    assert.deepEqual(await fields(), [DATE + ' 14:01:00', 'never', 'UTC'])
  },
  async 'an address names the zone that local has meant'() {
    const other = await page.context().browser().newPage({ timezoneId: 'Asia/Tokyo' })
    await other.goto(`${node.url}/#/events?from=${DATE}+23:01&source=a&source=b&time-zone=local`)
    await other.waitForURL(/source=a&source=b&time-zone=Asia%2FTokyo$/, { timeout: WAIT_MS })
    await other.close()
  },
  async 'Back restores the zone, and the menu keeps the range'() {
    await open('events', { 'time-zone': 'UTC' })
    await open('settings')
    await open('events', { from: DATE + ' 23:01', to: DATE + ' 23:02', 'time-zone': 'Asia/Tokyo' })
    await page.goBack()
    await sees('th', 'Time (UTC)')
    await page.goForward()
    await sees('th', 'Time (Asia/Tokyo)')
    for (const name of ['Cluster', 'Audit trail', 'Gaps', 'Events']) {
      await page.locator('nav').getByRole('link', { name }).click()
      await sees('#title', name)
      if (name !== 'Cluster') assert.deepEqual(await fields(), [DATE + ' 23:01', DATE + ' 23:02', 'Asia/Tokyo'])
    }
    await find({ From: '', To: '', Zone: 'UTC' })
    assert.equal(await page.locator('nav a[href*="?"]').count(), 0)
  },
  async 'the last page offers no older one, also if it is full'() {
    await node.post(trades('FULL', 100))
    await open('events', { symbol: 'FULL' })
    await choose('Older')
    await row(/FULL-0/)
    assert.deepEqual(await texts('#events .buttons a'), ['Newest'])
  },
  async "an error names the form's fields, and two sources can be chosen"() {
    await node.post(['left', 'right', 'a,b'].map(source => trade('TWO', { source, symbol: 'TWO', timestamp: at(0) })))
    await open('events', { symbol: 'TWO' })
    for (const part of ['#bars', '#found']) await sees(part, 'choose one with "Source", name both')
    assert.doesNotMatch(await page.locator('#view').innerText(), /--/)
    await find({ Source: 'left , right' })
    await sees('#total', /^2 events\.$/)
    await sees('#bars', 'The volume is 200')
    await press('Zoom out')
    await until('the range is in the address', () => parameter('from').length > 0)
    assert.deepEqual(parameter('source'), ['left', 'right'])
    await find({ Source: 'left,rigth' })
    await sees('#total', '1 event. The log has no events of the source "rigth".')
    await open('events', { symbol: 'TWO', source: 'a,b' })
    await find({ From: DATE })
    await sees('#total', /^1 event\.$/)
  },
  async 'a part of a symbol leads to the symbols that contain it'() {
    await node.post(['A', 'B', 'C', 'D', 'E', 'F'].map(letter => trade(letter, { symbol: letter + '-SOL' })))
    await open('events', { symbol: 'sol' })
    await sees('#total', /^0 events\. The log has no events of the symbol "sol"\. Did you mean ("[A-F]-SOL"(, |\?)){5} 6 symbols contain it\.$/)
    await choose('6 symbols contain it.')
    await sees('#view', '6 symbols. The rate')
  },
  async 'a bar is drawn, even if the range has less than half of its period'() {
    await node.post(trades('CUT', 2))
    await open('events', { symbol: 'CUT', length: '1h', from: at(0), to: at(10) })
    await sees('#bars', /^1 bar of 1h/)
    // Candles and volumes are the only parts of the canvas that are neither grey nor empty.
    await page.waitForFunction(() => {
      const canvas = document.querySelector('.plot canvas'), { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
      return data.some((red, i) => i % 4 === 0 && data[i + 3] === 255 && Math.abs(red - data[i + 1]) > 80)
    })
  },
  async 'the events and the timeline of a load say that a prune has removed a part of it'() {
    const lines = trades('OLD', 100, { source: 'loaded' }).map(t => JSON.stringify(t) + '\n')
    for (const first of [0, 50]) await node.send(node.secret(`load-${first}.json`, lines.slice(first, first + 50).join('')))
    const { ingestionId } = await (await fetch(node.url + '/events/loaded/OLD-50')).json()
    await node.cli('log', 'prune', '--before', ingestionId.split('-')[1], '--yes')
    for (const query of [{}, { from: at(1), to: at(2) }]) {
      await open('events', { symbol: 'OLD', 'time-zone': 'UTC', ...query })
      await sees('#view .bad', `Retention or a prune has removed events of ${DATE},`)
    }
    await fits('removed-events')
    await open('gaps', { source: 'loaded', from: at(0), to: at(10) })
    await page.locator('.lane .mark.removed').waitFor()
  }
}

run(tests, opened => { page = opened })
