// test_operating.js - the console for an operator: the first visit, signing in, true figures, and what it advises
// when something has failed. Each test has nodes of its own.
'use strict'

const assert = require('node:assert')
const { execFile } = require('node:child_process')
const crypto = require('node:crypto')
const fs = require('node:fs')
const http = require('node:http')
const net = require('node:net')
const path = require('node:path')
const { promisify } = require('node:util')
const { fits, open, press, problem, row, run, sees, signIn, texts, trade } = require('./browser')
const { Node, freePort, until } = require('./nodes')

const READER = 'the-token-of-a-reader', ADMIN = 'the-token-of-an-admin', PRODUCER = 'the-token-of-a-producer'
let page

const storedToken = () => page.evaluate(() => sessionStorage.getItem('token'))
const shownErrors = () => texts(':is(.error, .critical):visible')

function secret(node, name, text) {
  fs.writeFileSync(path.join(node.home, name), text, { mode: 0o600 })
  return path.join(node.home, name)
}

const identities = node => secret(node, 'identities',
  `bob: {token: ${READER}, role: reader}\nalice: {token: ${ADMIN}, role: admin}\nfeed: {token: ${PRODUCER}, role: producer}\n`)

// Returns the first of `count` free ports that follow each other.
async function freePorts(count) {
  const ports = []
  while (ports.length < count || ports.at(-1) - ports.at(-count) !== count - 1) ports.push(await freePort())
  return ports.at(-count)
}

// Kills the leader while its console is open, and follows a link to another node. `place` gives a node its host and HTTP port.
async function loseLeader(name, place) {
  const nodes = []
  for (const number of [1, 2, 3]) {
    nodes.push(await Node.make(name + number, node => {
      const [host, port] = place(number)
      Object.assign(node, { url: `http://${host}:${port}`, peer: node.peer.replace('127.0.0.1', host) })
      return {}
    }, number))
  }
  await nodes[0].cli('cluster', 'init', ...nodes.map(n => `${n.number}=${n.peer}`))
  await until('the cluster is healthy', async () => (await nodes[0].attempt('cluster', 'status')).code === 0)
  const leader = nodes[(await (await fetch(nodes[0].url + '/cluster')).json()).leader - 1], others = nodes.filter(n => n !== leader)
  await page.goto(leader.url + '/#/cluster')
  await until('all nodes are shown', async () => await page.locator('.member:not(.silent)').count() === 3)
  await leader.stop('SIGKILL')
  await sees('#node .badge.bad', 'down')
  await sees('.member .badge.bad', 'down')
  assert.deepEqual(await texts('.member h3'), nodes.map(n => `node ${n.number} ${n === leader ? 'down' : 'unknown'}`))
  assert.equal((await texts('.commands code'))[0], 'systemctl start sluiced')
  await fits('leader-down')
  await open('rules')
  await page.locator('#down a[href*=rules]').first().waitFor()
  assert.deepEqual(await page.locator('#down a[href^=http]').evaluateAll(links => links.map(a => a.href)), others.map(n => n.url + '/#/rules?'))
  await page.locator('#down').getByRole('link', { name: 'node ' + others[0].number }).click()
  await sees('#node', `node ${others[0].number},`)
  return [leader, ...others]
}

const tests = {
  async 'the first page of an empty cluster shows a command that sends an event'() {
    const node = await Node.make('first')
    await page.goto(node.url)
    const first = page.getByRole('region', { name: 'Send your first events' })
    const curl = await first.locator('code', { hasText: 'curl' }).textContent()
    await fits('first-steps')
    assert.match((await promisify(execFile)('sh', ['-c', curl])).stdout, /"accepted":1/)
    await first.waitFor({ state: 'hidden' })
    await sees('.account', 'trade 1 = 1 stored')
    await node.stop()
  },
  async 'a dead leader is marked as down, and another node advises starting it again'() {
    const port = await freePort(), [leader, ...others] = await loseLeader('hosts', number => ['127.0.0.' + number, port])
    await open('cluster')
    await sees('.commands > div', new RegExp(`^Only if node ${leader.number} has lost its disk.*sluice cluster replace`))
    await sees('.commands > :first-child', new RegExp(`^Start node ${leader.number} again.*systemctl start sluiced`))
    await fits('member-down')
    await others[1].stop('SIGKILL')
    await sees('.commands > div', /^Start nodes \d, \d again/)
    await others[0].stop('SIGKILL')
    await sees('#down', 'down or unreachable')
    await others[0].start()
    await page.locator('#down').waitFor({ state: 'hidden' })
    await others[0].stop()
  },
  async 'the consoles of one machine are linked by their ports'() {
    const first = await freePorts(3), [, ...others] = await loseLeader('ports', number => ['127.0.0.1', first + number - 1])
    await open('cluster')
    await sees('.commands code', 'sluice dev start')
    for (const node of others) await node.stop()
  },
  async 'refused deliveries are failed attempts'() {
    const port = await freePort(), hook = http.createServer((_, answer) => answer.writeHead(400).end()).listen(port, '127.0.0.1')
    const node = await Node.make('refused')
    await node.cli('rule', 'set', 'picky', '--file', secret(node, 'rule.json', JSON.stringify({ pattern: 'all', target: { webhook: `http://127.0.0.1:${port}/`, batch: 1 } })))
    await node.post(['a', 'b', 'c'].map(id => trade(id)))
    await page.goto(node.url + '/#/rules')
    await sees('[data-name="Given up"]', /^3$/)
    await sees('[data-name="Failed attempts"]', /^3$/)
    await fits('refusing-target')
    await open('rules', { name: 'picky' })
    await sees('.tiles', 'Delivered0Failed attempts3Events given up3Dead letters3')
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
    slow.destroy()
    current.kill()
    await node.stop()
  },
  async 'over TLS, a user signs in, keeps the token on a page for admins, and signs out'() {
    const node = await Node.make('tls', async n => {
      await n.cli('cert', 'create-ca', '--name', 'test', '--dir', n.home)
      await n.cli('cert', 'create-node', '--id', '1', '--host', '127.0.0.1', '--dir', n.home)
      const [ca, cert, key] = ['ca.crt', 'node-1.crt', 'node-1.key'].map(name => path.join(n.home, name))
      return { tls: { ca, cert, key }, auth: { identities_file: identities(n) }, http: { listen: new URL(n.url).host, tls: true } }
    })
    await page.goto(node.url + '/#/audit')
    await page.locator('#login').waitFor()
    assert.deepEqual(await shownErrors(), [])
    await fits('sign-in')
    for (const [token, error] of [['a-token-of-nobody', 'This token is not accepted'], [PRODUCER, 'may not read events']]) {
      await signIn(token)
      await sees('#login .error', error)
      assert.equal(await storedToken(), null)
    }
    await signIn(READER)
    await sees('#user', 'bob, reader')
    await sees('#view .error', 'Your role does not allow this: only admins may read the audit trail')
    assert(await page.locator('#login').isHidden())
    assert.equal(await storedToken(), READER)
    await fits('reader')
    await open('overview')
    await sees('.commands code', `curl ${node.url}/ingest --cacert ca.crt -H "Authorization: Bearer $TOKEN"`)
    assert.doesNotMatch((await texts('.commands code')).join(), /--generate/)
    await press('Sign out')
    await page.locator('#login').waitFor()
    assert.deepEqual([await storedToken(), await shownErrors(), await texts('#view *')], [null, [], []])
    await signIn(ADMIN)
    await sees('#user', 'alice, admin')
    await open('audit')
    await row(/bob.*refused/)
    await node.stop()
  },
  async 'a JWT signs its holder in, until its key is withdrawn'() {
    const [pair, next] = [1, 2].map(() => crypto.generateKeyPairSync('rsa', { modulusLength: 2048 })), iss = 'https://issuer.example.org'
    const keys = ({ publicKey }) => JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'k', alg: 'RS256', use: 'sig' }] })
    const jwt = validS => {
      const claims = { iss, aud: 'ticks', sub: 'carol', scope: 'sluice.reader', exp: Math.floor(Date.now() / 1000) + validS }
      const signed = [{ alg: 'RS256', typ: 'JWT', kid: 'k' }, claims].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
      return signed + '.' + crypto.sign('sha256', Buffer.from(signed), pair.privateKey).toString('base64url')
    }
    const node = await Node.make('jwt', n => ({ auth: { jwt: { issuer: iss, audiences: ['ticks'], keys: secret(n, 'jwks', keys(pair)) } } }))
    await page.goto(node.url)
    await signIn(jwt(-3600))
    await sees('#login .error', 'This token has expired')
    await signIn(jwt(3600))
    await sees('#user', 'carol, reader')
    await sees('.tile', 'Events committed')
    secret(node, 'jwks', keys(next))
    await sees('#login .error', 'This token is not accepted')
    assert.deepEqual(await texts('#view *'), [])
    await node.stop()
  },
  async 'a reader who needs no token can sign in as an admin'() {
    const node = await Node.make('anonymous', n => ({ auth: { identities_file: identities(n), anonymous_networks: ['127.0.0.0/8'] } }))
    await page.goto(node.url + '/#/audit')
    await sees('#view .error', 'only admins')
    await sees('#user', 'anonymous, reader')
    await press('Sign in')
    await signIn(ADMIN)
    await row('refused')
    await press('Sign out')
    await sees('#user', 'anonymous, reader')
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
    await sees('[aria-label="Iceberg table"]', /Problem.+Failed commits[1-9]/)
    await sees('#problems code', 'sluice table status')
    await fits('table-failing')
    await node.stop()
  }
}

run(tests, opened => { page = opened })
