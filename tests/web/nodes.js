// nodes.js - real nodes on loopback for the tests of the page, each with a directory and ports of its own.
'use strict'

const assert = require('node:assert')
const { execFile, spawn } = require('node:child_process')
const fs = require('node:fs')
const https = require('node:https')
const net = require('node:net')
const os = require('node:os')
const path = require('node:path')

const WAIT_MS = 60000 // nothing that works comes near it, also on a busy machine
const bin = path.resolve(process.env.SLUICE_BIN || 'build/release')
const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'sluice-web-'))
const all = []

process.on('exit', () => {
  for (const node of all) node.process?.kill('SIGKILL')
  fs.rmSync(dir, { recursive: true, force: true, maxRetries: 10 })
})

async function until(what, condition) {
  for (const end = Date.now() + WAIT_MS; !(await condition());) {
    assert(Date.now() < end, 'not within a minute: ' + what)
    await new Promise(resolve => setTimeout(resolve, 50))
  }
}

// Below the ports that the kernel gives to clients, so that none takes it while its node is down.
let lastPort = 10000 + Math.floor(Math.random() * 20000)
async function freePort() {
  const port = ++lastPort
  const isFree = await new Promise(resolve => {
    const server = net.createServer().on('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
  return isFree ? port : freePort()
}

class Node {
  // `more` gives further keys of the configuration. With a number, the node waits for a cluster.
  static async make(name, more = () => ({}), number = 0) {
    const node = new Node()
    node.home = path.join(dir, name)
    node.number = number
    node.url = `http://127.0.0.1:${await freePort()}`
    node.port = await freePort()
    node.peer = `127.0.0.1:${await freePort()}`
    fs.mkdirSync(node.home)
    const { ingest, ...keys } = await more(node)
    fs.writeFileSync(path.join(node.home, 'node.yaml'), JSON.stringify({
      data: { dir: path.join(node.home, 'data') },
      environment: 'test',
      http: { listen: node.url.slice('http://'.length) },
      ingest: { port: node.port, ...ingest },
      log: { segment_bytes: 4 << 20 },
      dedupe: { memory_bytes_max: 16 << 20 },
      ...(number > 0 ? { node: { id: number, region: number > 3 ? 2 : 1 }, peer: { listen: node.peer } } : {}),
      ...keys
    }))
    if (keys.http?.tls) Object.assign(node, { url: node.url.replace('http', 'https'), ca: fs.readFileSync(keys.tls.ca) })
    all.push(node)
    await node.start()
    return node
  }

  async start() {
    const log = path.join(this.home, 'log')
    const out = fs.openSync(log, 'a')
    this.process = spawn(path.join(bin, 'sluiced'), ['--config', path.join(this.home, 'node.yaml')], { stdio: ['ignore', out, out] })
    fs.closeSync(out)
    await until('the node answers', async () => {
      assert(this.process.exitCode === null, 'sluiced has ended: ' + fs.readFileSync(log, 'utf8'))
      const probe = this.url + (this.number > 0 ? '/health/live' : '/health/ready')
      if (!this.ca) return (await fetch(probe).catch(() => ({}))).ok
      return new Promise(resolve => https.get(probe, { ca: this.ca }, answer => resolve(answer.resume().statusCode === 200)).on('error', () => resolve(false)))
    })
  }

  async stop(signal = 'SIGTERM') {
    const ended = new Promise(resolve => this.process.once('exit', resolve))
    this.process.kill(signal)
    await ended
  }

  // Writes a file that only its owner may read, and returns its path.
  secret(name, text) {
    fs.writeFileSync(path.join(this.home, name), text, { mode: 0o600 })
    return path.join(this.home, name)
  }

  get env() {
    return { ...process.env, SLUICE_SOCKET: path.join(this.home, 'data', 'admin.sock') }
  }

  launch(...words) {
    return keep(path.join(bin, 'sluice'), words, this.env)
  }

  // Returns the exit code and the output of `sluice`.
  attempt(...words) {
    return new Promise(resolve => execFile(path.join(bin, 'sluice'), words, { env: this.env, cwd: this.home },
      (error, out, err) => resolve({ code: error ? error.code : 0, text: out + err })))
  }

  async cli(...words) {
    const done = await this.attempt(...words)
    assert.equal(done.code, 0, `sluice ${words.join(' ')}: ${done.text}`)
  }

  send(...words) {
    return this.cli('send', '--address', `127.0.0.1:${this.port}`, ...words)
  }

  async post(events) {
    await until('the node takes events', async () => (await fetch(this.url + '/ingest', {
      method: 'POST', headers: { 'Content-Type': 'application/json' }, body: typeof events === 'string' ? events : JSON.stringify(events)
    })).status !== 503)
  }
}

// Three nodes of one region, or six of two, whose cluster is healthy. `more` is as for Node.make().
async function cluster(name, count, more) {
  const nodes = []
  for (let number = 1; number <= count; number++) nodes.push(await Node.make(name + number, more, number))
  await nodes[0].cli('cluster', 'init', ...nodes.map(n => `${n.number}=${n.peer}`))
  await until('the cluster is healthy', async () => (await nodes[0].attempt('cluster', 'status')).code === 0)
  return nodes
}

async function leaderFirst(nodes) {
  const { leader } = await (await fetch(nodes[0].url + '/cluster')).json()
  return nodes.toSorted((a, b) => (b.number === leader) - (a.number === leader))
}

// Runs a program until the tests end.
function keep(program, words, env) {
  const child = spawn(program, words, { env, stdio: 'ignore' })
  all.push({ process: child })
  return child
}

module.exports = { Node, WAIT_MS, cluster, freePort, keep, leaderFirst, until }
