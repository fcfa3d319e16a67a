// test_cluster.js - the consoles of a cluster of three: each is true, leads to the others, and advises what the cluster accepts.
'use strict'

const assert = require('node:assert')
const fs = require('node:fs')
const http = require('node:http')
const path = require('node:path')
const { fits, open, problem, row, run, sees, texts, trade } = require('./browser')
const { cluster, freePort, leaderFirst, until } = require('./nodes')

let page, nodes

const offered = async () => (await texts('.commands code')).join()
const allAreShown = () => until('all nodes are shown', async () => await page.locator('.member:not(.silent)').count() === 3)

// Answers as nginx does while the node is down.
const proxyFor = (node, port) => http.createServer((request, answer) => request.pipe(http.request(node.url + request.url, { headers: request.headers, agent: false },
  got => got.pipe(answer.writeHead(got.statusCode, got.headers))).on('error', () => (answer.headersSent ? answer.destroy() : answer.writeHead(502).end())))).listen(port, '127.0.0.1')

const tests = {
  async 'a follower has the state of the table'() {
    nodes = await leaderFirst(await cluster('three', 3, n => {
      const url = path.join(n.home, '..', 'bucket')
      fs.mkdirSync(url, { recursive: true })
      n.url = n.url.replace('127.0.0.1', '127.0.0.' + n.number)
      return { archive: { url, delay_s_max: 1 }, table: { url, delay_s_max: 1 }, ledger: { save_ms: 100 } }
    }))
    await nodes[0].send('--generate', '100')
    for (const node of nodes) {
      await page.goto(node.url + '/#/archive')
      await sees('[aria-label="Iceberg table"]', /Stateup to dateWriternode \dRows100Files[1-9]/)
    }
    await fits('follower-table')
  },
  async 'a problem of another node comes with its cause'() {
    const obstacle = path.join(nodes[0].home, 'data', 'ledger.new')
    await until('the ledger cannot be saved', () => fs.promises.mkdir(obstacle).then(() => true, () => false))
    await nodes[0].send('--generate', '1', '--source', 'other')
    await problem(new RegExp(`Node ${nodes[0].number}: its job ledger has a problem: .*Is a directory`))
    fs.rmdirSync(obstacle)
    await sees('#health', 'No problems')
  },
  async 'a paused cluster offers resume, and no events'() {
    await open('cluster')
    await sees('.commands code', 'sluice send --generate')
    await nodes[0].cli('cluster', 'pause')
    await sees('#problems code', 'sluice cluster resume')
    await until('sending is not advised', async () => !/--generate/.test(await offered()))
    await fits('paused')
    await nodes[2].cli(...(await texts('#problems .critical code'))[0].split(' ').slice(1))
    await sees('#health', 'No problems')
  },
  async 'a rule and a flow keep failing under the next leader, until they succeed or are changed'() {
    const port = await freePort(), target = `http://127.0.0.1:${port}/`, pattern = ['--pattern', '{"source": ["feed-1"]}', '--retry', '{attempts: 1}']
    const flow = nodes[0].secret('flow.json', JSON.stringify({ StartAt: 'No', States: { No: { Type: 'Fail', Error: 'OverLimit' } } }))
    const states = async () => JSON.parse((await nodes[0].attempt('rule', 'list', '--json')).text).map(r => `${r.name} ${r.state} ${r.delivered} ${r.failed}`).join()
    const reach = wanted => until(wanted, async () => await states() === wanted)
    await nodes[0].cli('rule', 'set', 'hook', ...pattern, '--target', target)
    await nodes[0].cli('rule', 'set', 'flow', ...pattern, '--target', 'flow:' + flow)
    await nodes[0].post([trade('lost')])
    await reach('hook failing 0 1,flow failing 0 1')
    await nodes[0].cli('cluster', 'transfer')
    // The new leader reports on all rules together, so the delivery of a third one shows that it has done so.
    await nodes[0].cli('rule', 'set', 'probe', '--pattern', '{"source": ["probe"]}', '--target', target)
    const hook = http.createServer((_, answer) => answer.end()).listen(port, '127.0.0.1')
    await nodes[0].post([trade('probe', { source: 'probe' })])
    await until('the probe is delivered', async () => (await states()).endsWith('probe ok 1 0'))
    assert.equal(await states(), 'hook failing 0 1,flow failing 0 1,probe ok 1 0')
    await open('rules')
    await row(/^hookfailing/)
    await nodes[0].post([trade('delivered')])
    await reach('hook ok 1 1,flow failing 0 2,probe ok 1 0')
    await nodes[0].cli('rule', 'set', 'flow', ...pattern, '--target', target)
    await reach('hook ok 1 1,flow ok 0 2,probe ok 1 0')
    for (const name of ['hook', 'flow', 'probe']) await nodes[0].cli('rule', 'delete', name, '--force', '--yes')
    hook.close()
  },
  async 'behind a proxy, the other consoles are named, but not linked'() {
    const port = await freePort(), [, node] = nodes = await leaderFirst(nodes), proxy = proxyFor(node, port)
    await page.goto(`http://127.0.0.1:${port}/#/cluster`)
    await allAreShown()
    await sees('.member', 'Console' + new URL(nodes[0].url).host)
    assert.deepEqual(await texts('.member a'), [])
    await node.stop()
    await sees('#down', 'down or unreachable')
    assert.deepEqual(await texts('#down a[href^=http]'), [])
    await node.start()
    await page.locator('#down').waitFor({ state: 'hidden' })
    proxy.close()
  },
  async 'a dead leader is marked as down, and its console links to the others'() {
    const [leader, ...others] = nodes = await leaderFirst(nodes.toSorted((a, b) => a.number - b.number))
    await page.goto(leader.url + '/#/cluster')
    await allAreShown()
    await until('both are linked', async () => await page.locator('.member a').count() === 2)
    await leader.stop('SIGKILL')
    await sees('#node .badge.bad', 'down')
    await sees('.member .badge.bad', 'down')
    assert.deepEqual(await texts('.member h3'), [1, 2, 3].map(n => `node ${n} ${n === leader.number ? 'down' : 'unknown'}`))
    assert.equal((await texts('.commands code'))[0], 'systemctl start sluiced')
    await fits('leader-down')
    await open('rules')
    await page.locator('#down a[href*=rules]').first().waitFor()
    assert.deepEqual(await page.locator('#down a[href^=http]').evaluateAll(links => links.map(a => a.href)), others.map(n => n.url + '/#/rules?'))
    await page.locator('#down').getByRole('link', { name: 'node ' + others[0].number }).click()
    await sees('#node', `node ${others[0].number},`)
  },
  async 'another node advises starting the dead one again, and without a leader nothing that needs one'() {
    const [dead, node, last] = nodes
    await open('cluster')
    await sees('.commands > div', new RegExp(`^Only if node ${dead.number} has lost its disk.*sluice cluster replace`))
    await sees('.commands > :first-child', new RegExp(`^Start node ${dead.number} again.*systemctl start sluiced`))
    await sees('.commands code', 'sluice dev start')
    await fits('member-down')
    await last.stop('SIGKILL')
    await sees('.commands > div', /^Start nodes \d, \d again/)
    await until('only what works is offered', async () => !/replace|transfer|send|config set|prune/.test(await offered()))
    await node.stop('SIGKILL')
    await sees('#down', 'down or unreachable')
    await node.start()
    await page.locator('#down').waitFor({ state: 'hidden' })
  },
  async 'a node that may be behind says so in each view of the replicated state'() {
    for (const view of ['subscriptions', 'settings', 'rules', 'alarms', 'deadletters', 'overview', 'archive']) {
      await open(view)
      await sees('#view .warn', 'behind')
    }
    await open('why', { source: 'feed-1', id: 'newer' })
    await sees('#view .warn', 'behind')
    // The refusal of a node that has lost its leader without a restart.
    const error = 'this node may be 49 s behind its cluster, so the answer may lack events: ask another node, end the range earlier, or accept stale data with the option allow-stale'
    await page.route(/\/coverage\?/, route => route.fulfill({ status: 503, json: { error } }))
    await open('coverage')
    await sees('#view .error', /ask another node, or end the range earlier$/)
    await open('subscriptions')
    await fits('behind')
  }
}

run(tests, opened => { page = opened })
