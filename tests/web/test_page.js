// test_page.js - the operators' page in Chromium, at real nodes: one without events, one at work, one that asks for a
// token, and six in two regions, one of which goes down. Other pages use a node as docs/http-send.md says.
//
// SCREENSHOTS=DIR saves each of these states, wide and narrow, light and dark. CHROMIUM names another browser.
'use strict'

const assert = require('node:assert')
const dgram = require('node:dgram')
const fs = require('node:fs')
const http = require('node:http')
const path = require('node:path')
const { chromium } = require('playwright-core')
const { Node, WAIT_MS, freePort, until } = require('./nodes')

const HOSTILE = '<img src=x onerror="document.title=1">'
let page, node, six

const sees = (selector, text) => page.locator(selector, { hasText: text }).first().waitFor()
const texts = selector => page.locator(selector).allTextContents()
const trade = (id, more) => ({ type: 'trade', source: 'feed-1', id, timestamp: new Date().toISOString(), symbol: 'AAPL', price: 187.5, size: 100, ...more })

// The page fits a telephone in this state.
async function fits(state) {
  for (const [name, width] of [['narrow', 360], ['wide', 1400]]) {
    await page.setViewportSize({ width, height: 800 })
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, `the width of "${state}"`)
    for (const colorScheme of process.env.SCREENSHOTS ? ['dark', 'light'] : []) {
      await page.emulateMedia({ colorScheme })
      await page.evaluate('Promise.all([refresh(), find()])') // draws the charts for this width
      await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `${state}-${name}-${colorScheme}.png`), fullPage: true })
    }
  }
}

async function ask(fields) {
  for (const name of ['Symbol', 'Source', 'From']) await page.getByLabel(name, { exact: true }).fill(fields[name] || '')
  await page.getByRole('button', { name: 'Find' }).click()
}

const tests = {
  async 'a node without events says so'() {
    node = await Node.make('one')
    await page.goto(node.url)
    await sees('#health', /^takes events/)
    await sees('#ledger', 'No event has come')
    await sees('#found', 'The log has no events yet')
    await sees('.member', 'node 1 leader')
    assert.equal(await page.locator('#environment').textContent(), 'test')
    await fits('empty')
  },
  async 'events appear as they come, and the ledger is an equation'() {
    // Ten trades in each minute of the last hour.
    const hour = Array.from({ length: 600 }, (_, i) => trade('T-' + i, {
      timestamp: new Date(Date.now() - (600 - i) * 6000).toISOString(),
      price: (187 + Math.sin(i / 70) + Math.sin(i * 1.7) / 5).toFixed(2), size: 100 + i * i % 900
    }))
    await node.post(hour)
    await node.post([...hour.slice(0, 90), ...Array.from({ length: 30 }, (_, i) => trade('old-' + i, { timestamp: '2001-01-01T00:00:00Z' }))])
    await sees('.flow', 'trade 720 = 600 stored + 90 duplicates + 30 refused')
    await sees('#events td', 'T-599')
    await sees('#balance', 'All accounts balance')
    await sees('.tile', /^[<>] [\d.]+ m?slatency, 99 %/)
    await sees('.tile', /^[\d.]+ [MG]iBin segments$/)
    await node.send('--generate', '3000', '--types', 'quote:3,book:1')
    await sees('.flow', 'orderbook')
  },
  async 'it names the reasons of what was refused and dropped'() {
    const socket = dgram.createSocket('udp4')
    await new Promise(resolve => socket.send(Buffer.from([0xff]), node.port, '127.0.0.1', () => socket.close(resolve)))
    await sees('.flow', 'datagrams 1 = 1 dropped')
    await sees('#reasons tr', /^timestamp_pastevents30$/)
    await sees('#reasons tr', /datagrams1$/)
  },
  async 'it names who was refused, and shows the member at fault as text'() {
    const member = '<img src=x onerror=document.title=1>'
    await fetch(node.url + '/ingest', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ type: 'trade', [member]: 1 }) })
    await sees('#refusals tr', '127.0.0.1httpbad_request' + member)
  },
  async 'a gap is shown with its producer as text'() {
    await node.cli('config', 'set', 'gaps.producers', '*')
    for (const seq of [1, 5]) {
      const heartbeat = Buffer.concat([Buffer.from([0x12, HOSTILE.length]), Buffer.from(HOSTILE), Buffer.from([0x18, seq])])
      const socket = dgram.createSocket('udp4')
      await new Promise(resolve => socket.send(heartbeat, node.port, '127.0.0.1', () => socket.close(resolve)))
    }
    await sees('#gaps tr', HOSTILE + '1243')
    await sees('#batches', '2 received, 0 recovered, 3 missing')
    await fits('gaps')
    await node.cli('gaps', 'accept', '--all')
    await node.cli('config', 'set', 'gaps.producers', '')
    await sees('#batches', '3 accepted. Open gaps: 0')
  },
  async 'rules are shown while there are some'() {
    await node.cli('rule', 'set', 'quiet', '--alarm', 'nodes_down < 1 in 1s', '--target', `http://127.0.0.1:${await freePort()}/`, '--retry', '{attempts: 1}')
    await sees('.tile', /^1alarms raised$/)
    await sees('.tile', /^1dead letters$/)
    await fits('rules')
    await node.cli('rule', 'delete', 'quiet', '--force')
    await page.locator('.tile', { hasText: 'dead letters' }).waitFor({ state: 'detached' })
  },
  async 'settings come with their history'() {
    for (const value of ['6400', '6500']) await node.cli('config', 'set', 'region.wait_ms', value)
    await sees('#settings tr', 'region.wait_ms6500')
    assert.deepEqual((await texts('#changes td:nth-child(3)')).slice(0, 2), ['6500', '6400'])
    const changed = (await texts('#settings tr')).length
    await page.getByLabel('also those at their defaults').check()
    assert((await texts('#settings tr')).length > changed)
    await page.getByLabel('also those at their defaults').uncheck()
  },
  async 'a symbol is found, with its prices and volumes, by keyboard alone'() {
    await page.reload()
    await until('the tab key reaches the form', async () => {
      await page.keyboard.press('Tab')
      return page.evaluate(() => document.activeElement.name === 'symbol')
    })
    await page.keyboard.type('AAPL')
    await page.keyboard.press('Enter')
    await page.locator('#bars .volume').nth(59).waitFor()
    assert.deepEqual(new Set(await texts('#events td:nth-child(3)')), new Set(['AAPL']))
    await fits('one')
  },
  async 'a symbol that has only stored bars gets a chart of them'() {
    await node.post(Array.from({ length: 9 }, (_, i) => ({
      type: 'bar', source: 'vendor', id: 'B-' + i, symbol: 'KO', length: '1m', open: 60, high: 62 + i, low: 59, close: 61, volume: 7,
      timestamp: new Date((Math.floor(Date.now() / 300000) * 5 - 10 + i) * 60000).toISOString()
    })))
    await page.locator('[name=symbol]').fill('KO')
    await page.keyboard.press('Enter')
    await sees('#events tr', 'barKO617vendor')
    assert.equal(await page.locator('#bars .volume').count(), 9)
    await page.locator('[name=length]').selectOption('5m')
    await page.locator('[name=symbol]').press('Enter')
    await until('the bars are joined', async () => await page.locator('#bars .volume').count() === 2)
    await page.locator('[name=length]').selectOption('1m')
    await page.locator('[name=symbol]').fill('AAPL')
    await page.keyboard.press('Enter')
    await page.locator('#bars .volume').nth(59).waitFor()
  },
  async 'a command is copied, and keeps the focus while the page renews itself'() {
    await page.getByRole('button', { name: 'Copy: sluice doctor' }).focus()
    await page.evaluate('refreshSlowly()')
    await page.keyboard.press('Enter')
    await until('the clipboard has it', async () => await page.evaluate(() => navigator.clipboard.readText()) === 'sluice doctor')
  },
  async 'the text of an event stays text'() {
    await node.post([trade(HOSTILE, { source: HOSTILE })])
    await ask({ Source: HOSTILE })
    await sees('#events td', HOSTILE)
    assert.equal(await page.locator('img').count(), 0)
  },
  async 'what cannot be asked is said'() {
    await ask({ From: 'yesteryear' })
    await sees('#found', 'yesteryear')
    await ask({})
  },
  async 'a busy node is sampled'() {
    const producer = node.launch('send', '--address', `127.0.0.1:${node.port}`, '--generate', '0', '--rate', '20000', '--source', 'busy')
    await until('the page takes a sample', async () => {
      await page.evaluate('find()')
      return (await texts('#found'))[0].includes('a sample of the newest')
    })
    await sees('#events td', 'busy')
    await fits('busy')
    producer.kill()
    await sees('#found', 'The newest come first')
  },
  async 'it says that the node is down, and goes on when it is back'() {
    await node.stop()
    await sees('#health', 'The node does not answer')
    await page.locator('main.stale').waitFor()
    await fits('node-down')
    await node.start()
    await sees('#health', /^takes events/)
    await node.post([trade('after-the-restart')])
    await sees('#events td', 'after-the-restart')
    await page.locator('main:not(.stale)').waitFor()
  },
  async 'the example of docs/http-read.md follows events, also over a restart'() {
    const example = /```js\n(.*?)```/s.exec(fs.readFileSync(path.join(__dirname, '../../docs/http-read.md'), 'utf8'))[1]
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
      fs.writeFileSync(path.join(n.home, 'tokens'), token + '\n', { mode: 0o600 })
      return {
        ingest: { tcp: { tokens_file: path.join(n.home, 'tokens') } },
        http: { listen: n.url.slice('http://'.length), cors: { origins: [`http://127.0.0.1:${port}`] } }
      }
    })
    const send = async (origin, id) => {
      await page.goto(`http://${origin}:${port}/`)
      return page.evaluate(([url, bearer, event]) => fetch(url + '/ingest', {
        method: 'POST', headers: { 'Content-Type': 'application/json', Authorization: 'Bearer ' + bearer }, body: JSON.stringify(event)
      }).then(answer => answer.status, error => error.name), [node.url, token, trade(id)])
    }
    assert.equal(await send('127.0.0.1', 'allowed'), 200)
    assert.equal(await send('localhost', 'stranger'), 'TypeError')
    site.close()
    await page.goto(node.url)
    await page.getByLabel('This node asks for a token').fill(token)
    await page.keyboard.press('Enter')
    await sees('#events td', 'allowed')
    await page.locator('#login').waitFor({ state: 'hidden' })
    assert.deepEqual(await texts('#events td:nth-child(7)'), ['allowed'])
    await node.stop()
  },
  async 'the lines of a feed have a table, and second copies are no loss'() {
    const port = await freePort(), [a, b, c] = [1, 2, 3].map(n => `239.1.1.${n}:${port}`)
    assert(await page.locator('#feeds').isHidden())
    node = await Node.make('feeds', () => ({
      ingest: { feed_wait_ms: 50, feeds: { demo: { a: { group: a, interface: 'lo' }, b: { group: b, interface: 'lo' }, c: { group: c, interface: 'missing0' } } }, insecure: true, udp: { allow: ['127.0.0.0/8'] } }
    }))
    await page.goto(node.url)
    await node.cli('send', '--generate', '20', '--address', `${a},${b}`, '--interface', 'lo')
    await sees('.flow', 'datagrams 40 = 20 read + 20 second copies')
    await sees('#lines tr', /^democ00200 msdown/)
    await sees('#lines tr', /^demob20.*silent for \d+ s$/)
    assert.deepEqual(await texts('#lines th'), ['feed', 'line', 'datagrams', 'first', 'missed', 'lag', 'state'])
    assert.equal(await page.locator('#reasons', { hasText: 'second_copy' }).count(), 0)
    await fits('feeds')
    await node.stop()
  },
  async 'a node without a cluster says so'() {
    six = []
    for (const n of [1, 2, 3, 4, 5, 6]) six.push(await Node.make('six-' + n, undefined, n))
    await page.goto(six[3].url)
    await sees('#health', 'takes no events: the node is of no cluster yet')
    await sees('#commands code', 'sluice cluster init')
    await fits('waiting')
  },
  async 'it shows both regions, and what a failover would lose'() {
    await six[0].cli('cluster', 'init', ...six.map(n => `${n.number}=${n.peer}`))
    await until('the cluster is healthy', async () => (await six[0].attempt('cluster', 'status')).code === 0)
    await six[3].send('--generate', '2000')
    await sees('.region', /Region 1, active.*node 1.*node 2.*node 3/)
    await sees('.region', /Region 2, standby.*would lose nothing now.*node 4.*node 5.*node 6/)
    await sees('#node', 'node 4, region 2')
    await sees('#commands code', 'sluice cluster switchover --to 2')
    await sees('#events td', 'generate')
    await fits('six')
  },
  async 'it shows a region that is down, and its command brings the cluster back'() {
    for (const n of six.slice(0, 3)) await n.stop('SIGKILL')
    await sees('.region', /Region 1, active3 of its 3 nodes do not answer.*node 1 silent.*node 2 silent.*node 3 silent/)
    await sees('#health', 'takes no events')
    await sees('#commands code', /^sluice cluster failover --to 2$/)
    await fits('region-down')
    const words = (await texts('#commands code')).find(text => text.endsWith('--to 2')).split(' ').slice(1)
    await until('the failover is done', async () => (await six[3].attempt(...words, '--yes')).code === 0)
    await sees('#health', /^takes events/)
    await sees('.region', /Region 2, active.*node 4/)
    await sees('#commands code', 'sluice cluster rejoin')
  }
}

async function main() {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM || '/usr/bin/chromium' })
  const errors = []
  try {
    page = await (await browser.newContext({ permissions: ['clipboard-read', 'clipboard-write'] })).newPage()
    page.setDefaultTimeout(WAIT_MS)
    page.on('pageerror', error => errors.push(error.stack))
    page.on('console', message => { if (/Content.Security/.test(message.text())) errors.push(message.text()) })
    for (const [name, test] of Object.entries(tests)) {
      await test().catch(async error => {
        console.error(`FAIL    ${name}\nThe page says:\n${(await page.locator('body').innerText()).slice(0, 3000)}`, errors)
        throw error
      })
      assert.deepEqual(errors, [])
      console.log('ok      ' + name)
    }
  } finally {
    await browser.close()
  }
}

main().then(() => 0, error => { console.error(error); return 1 }).then(process.exit)
