// test_operating.js - the console for an operator: the first visit, and true figures of single nodes.
// Each test has nodes of its own.
'use strict'

const assert = require('node:assert')
const { execFile } = require('node:child_process')
const fs = require('node:fs')
const http = require('node:http')
const net = require('node:net')
const path = require('node:path')
const { promisify } = require('node:util')
const { fits, fitsAt, open, problem, row, run, sees, texts, trade } = require('./browser')
const { Node, freePort, keep, until } = require('./nodes')

const execute = promisify(execFile)
let page

const tests = {
  async 'the first page of an empty cluster shows a command that sends an event'() {
    const node = await Node.make('first')
    await page.goto(node.url)
    const first = page.getByRole('region', { name: 'Send your first events' })
    const curl = await first.locator('code', { hasText: 'curl' }).textContent()
    await fits('first-steps')
    assert.match((await execute('sh', ['-c', curl])).stdout, /"accepted":1/)
    await first.waitFor({ state: 'hidden' })
    await sees('.account', 'trade 1 = 1 stored')
    await node.stop()
  },
  async 'refused deliveries are failed attempts, and a disabled rule has no lag'() {
    const port = await freePort(), hook = http.createServer((_, answer) => answer.writeHead(400).end()).listen(port, '127.0.0.1')
    const node = await Node.make('refused')
    await node.cli('rule', 'set', 'picky', '--file', node.secret('rule.json', JSON.stringify({ pattern: 'all', target: { webhook: `http://127.0.0.1:${port}/`, batch: 1 } })))
    await node.post(['a', 'b', 'c'].map(id => trade(id)))
    await page.goto(node.url + '/#/rules')
    await sees('[data-name="Given up"]', /^3$/)
    await sees('[data-name="Failed attempts"]', /^3$/)
    await fits('refusing-target')
    await open('rules', { name: 'picky' })
    await sees('.tiles', 'Delivered0Failed attempts3Events given up3Dead letters3')
    await node.cli('rule', 'disable', 'picky')
    await node.post([trade('waits')])
    await sees('.tiles', 'StatedisabledLag–')
    await sees('.commands code', 'sluice rule enable picky')
    assert.doesNotMatch((await node.attempt('rule', 'show', 'picky')).text, /s behind/)
    hook.close()
    await node.stop()
  },
  async 'cancels and corrections are named, and long numbers keep their digits'() {
    const node = await Node.make('figures'), long = '9007199254740993'
    const exact = value => JSON.stringify(value).replaceAll('"LONG"', long)
    await node.post([trade('a', { tradeId: '1' }), trade('b', { tradeId: '2' })])
    await node.post(exact([trade('c', { corrects: '1', price: 188 }), trade('d', { cancels: '2' }), trade('e', { sequence: 'LONG', extra: { order: ['LONG'] } })]))
    await page.goto(node.url + '/#/events?as-sent=on')
    await sees('[data-name=Type]', /^cancel$/)
    assert.deepEqual((await texts('[data-name=Type]')).toSorted(), ['cancel', 'correction of 1', 'trade', 'trade cancelled', 'trade corrected'])
    await fits('corrections')
    await open('why', { source: 'feed-1', id: 'e' })
    await sees('.facts', 'sequence' + long)
    await sees('.facts', `{"order":[${long}]}`)
    await node.cli('rule', 'set', 'one', '--pattern', exact({ sequence: ['LONG'] }), '--target', `http://127.0.0.1:${await freePort()}/`)
    await open('rules', { name: 'one' })
    await sees('[aria-label=Definition] pre', new RegExp(`\\[\\s+${long}\\s+\\]`))
    await node.stop()
  },
  async 'each group has one row, the furthest behind first, and its shares on request'() {
    const node = await Node.make('groups'), trades = prefix => Array.from({ length: 200 }, (_, i) => trade(prefix + i, { symbol: 'S' + i }))
    await node.post(trades('early'))
    await node.cli('tail', '--group', 'left', '--from', 'first', '--count', '200')
    const current = node.launch('tail', '--group', 'current', '--from', 'first')
    // A member that never commits: Hello { protocol: 1, reads }, and Subscribe { from_first, name, session, group }.
    const subscribe = [0x20, 1, 0x4a, 4, ...Buffer.from('slow'), 0x51, ...Array(8).fill(1), 0x72, 3, 0x2a, 1, 0x6d]
    const slow = net.connect(node.port, '127.0.0.1')
    slow.write(Buffer.from([6, 0x0a, 4, 0x08, 1, 0x30, 1]))
    slow.once('data', () => slow.write(Buffer.from([subscribe.length + 2, 0x22, subscribe.length, ...subscribe]))).resume()
    await node.post(trades('late'))
    await page.goto(node.url + '/#/subscriptions')
    await row(/^currentconnected1 member160 ms0/)
    await row(/^leftunread0 members16/)
    await row(/^slow\w+1 member16/)
    await until('the rows are in order, with the sums of their shares', async () =>
      (await texts('[data-name=Name], [data-name="Events behind"]')).join(' ') === 'slow 400 left 200 current 0')
    // The node's answer, as it will be when a single share has waited for 83 s.
    await page.route('**/subscriptions', async route => {
      const json = await (await route.fetch()).json()
      json.subscriptions.findLast(s => s.name === 'current').ownLagSeconds = 83
      await route.fulfill({ json })
    })
    await row(/^currentbehind1 member1683 s/)
    await sees('.badge.warn', 'behind')
    await fits('groups')
    await page.unrouteAll({ behavior: 'wait' })
    await page.getByRole('link', { name: 'slow', exact: true }).click()
    await row(/^slow \(shares? [\d, -]+ of 16\)\w+member 1/)
    assert((await texts('[data-name=Name]')).every(name => name.startsWith('slow')))
    await fits('shares')
    for (let width = 1160; width <= 1320; width += 40) await fitsAt(width, 'shares')
    slow.destroy()
    current.kill()
    await node.stop()
  },
  async 'a multicast line shows what it has missed, and one that is down is a problem'() {
    const port = await freePort(), [a, b, c] = [1, 2, 3].map(n => `239.1.1.${n}:${port}`)
    const demo = { a: { group: a, interface: 'lo' }, b: { group: b, interface: 'lo' }, c: { group: c, interface: 'missing0' } }
    const node = await Node.make('lines', () => ({ ingest: { feed_wait_ms: 50, feeds: { demo }, insecure: true, udp: { allow: ['127.0.0.0/8'] } } }))
    await page.goto(node.url + '/#/cluster')
    await problem('of the feed demo')
    await page.locator('#health a').first().click()
    await node.cli('send', '--generate', '7', '--address', a, '--interface', 'lo')
    const figures = () => texts('[aria-label="Multicast feeds"] :is([data-name=Datagrams], [data-name=First], [data-name=Missed])')
    await until('only line a has the datagrams', async () => (await figures()).join(' ') === '7 7 0 0 0 7 0 0 7')
    await sees('.account', 'datagrams 7 = 7 read')
    await sees('[aria-label="Multicast feeds"] .badge.bad', 'down')
    await fits('lines')
    await node.stop()
  },
  async 'the table of an archive follows the log, and says when it cannot be written'() {
    let lake
    const node = await Node.make('lake', n => {
      const url = path.join(n.home, 'bucket')
      lake = path.join(n.home, 'lake')
      for (const directory of [url, lake]) fs.mkdirSync(directory)
      return { archive: { url, delay_s_max: 1 }, table: { url: lake, delay_s_max: 1 } }
    })
    await page.goto(node.url + '/#/archive')
    for (const rows of [100, 200]) {
      await node.send('--generate', '100')
      await sees('[aria-label="Iceberg table"]', `Rows${rows}Files`)
    }
    await sees('[aria-label=Bucket]', 'Events not archived yet0')
    await open('overview')
    fs.renameSync(lake, lake + '.away')
    fs.writeFileSync(lake, '')
    await node.send('--generate', '100')
    await problem('table')
    await page.locator('#health a').first().click()
    await sees('[aria-label="Iceberg table"]', /Problem.+Failed commits of this node[1-9]/)
    await sees('#problems code', 'sluice table status')
    await fits('table-failing')
    await node.stop()
  },
  async 'an S3 bucket has no figures until it can be read'() {
    const env = { PATH: process.env.PATH, PYTHONPATH: ['../ecosystem', '../e2e/rigs'].map(folder => path.join(__dirname, folder)).join(':') }
    const program = (await execute('/usr/bin/python3', ['-B', '-c', 'import programs; print(programs.minio())'], { env: { ...process.env, ...env } })).stdout.trim()
    const address = `127.0.0.1:${await freePort()}`, endpoint = 'http://' + address, region = 'us-east-1', key = 'console', password = 'the-secret-of-minio'
    let minio
    const node = await Node.make('s3', async n => {
      minio = keep(program, ['server', '--quiet', '--address', address, path.join(n.home, 'minio')], {
        PATH: env.PATH, HOME: n.home, MINIO_ROOT_USER: key, MINIO_ROOT_PASSWORD: password, MINIO_UPDATE: 'off', MINIO_BROWSER: 'off', MINIO_CALLHOME_ENABLE: 'off'
      })
      await until('MinIO answers', async () => (await fetch(endpoint + '/minio/health/cluster').catch(() => ({}))).ok)
      const file = n.secret('credentials', `[default]\naws_access_key_id = ${key}\naws_secret_access_key = ${password}\n`)
      return { archive: { url: 's3://ticks/log', endpoint, region, credentials: { file }, delay_s_max: 1 }, table: { url: 's3://ticks/lake', delay_s_max: 1 } }
    })
    await node.send('--generate', '100')
    await page.goto(node.url + '/#/archive')
    await sees('[aria-label=Bucket]', /StateunreadProblem.+Packs–Not verified yet–Events not archived yet–/)
    await sees('.tile', 'In the bucket–')
    await sees('[aria-label="Iceberg table"]', /StatefailingProblem.+Rows–/)
    await fits('no-bucket')
    await execute('curl', ['-fsS', '--noproxy', '*', '-X', 'PUT', '--aws-sigv4', `aws:amz:${region}:s3`, '--user', `${key}:${password}`,
      '-H', 'x-amz-content-sha256: UNSIGNED-PAYLOAD', endpoint + '/ticks'])
    await sees('[aria-label=Bucket]', /s3:..ticks.logStateok.*Packs[1-9].*Events not archived yet0/)
    await sees('[aria-label="Iceberg table"]', /Stateup to date.*Rows100/)
    await fits('s3')
    await node.stop()
    minio.kill('SIGKILL')
  }
}

run(tests, opened => { page = opened })
