// test_sign_in.js - signing in to the console with tokens and JWTs, and what the audit trail has of it. Each test has a node of its own.
'use strict'

const assert = require('node:assert')
const crypto = require('node:crypto')
const path = require('node:path')
const { fits, fitsAt, open, press, row, run, sees, signIn, texts } = require('./browser')
const { Node, freePort } = require('./nodes')

const READER = 'the-token-of-a-reader', ADMIN = 'the-token-of-an-admin', PRODUCER = 'the-token-of-a-producer'
const ISSUER = 'https://issuer.example.org'
let page

const storedToken = () => page.evaluate(() => sessionStorage.getItem('token'))
const shownErrors = () => texts(':is(.error, .critical):visible')

const identities = node => node.secret('identities',
  `bob: {token: ${READER}, role: reader}\nalice: {token: ${ADMIN}, role: admin}\nfeed: {token: ${PRODUCER}, role: producer}\n`)

const newPair = () => crypto.generateKeyPairSync('rsa', { modulusLength: 2048 })
const pair = newPair()
const keys = ({ publicKey }) => JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'k', alg: 'RS256', use: 'sig' }] })
const jwtNode = (name, more) => Node.make(name, n => ({ auth: { jwt: { issuer: ISSUER, audiences: ['ticks'], keys: n.secret('jwks', keys(pair)) } }, ...more }))

function jwt(validS, sub = 'carol') {
  const claims = { iss: ISSUER, aud: 'ticks', sub, scope: 'sluice.reader', exp: Math.floor(Date.now() / 1000) + validS }
  const signed = [{ alg: 'RS256', typ: 'JWT', kid: 'k' }, claims].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return signed + '.' + crypto.sign('sha256', Buffer.from(signed), pair.privateKey).toString('base64url')
}

const tests = {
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
    const node = await jwtNode('jwt')
    await page.goto(node.url)
    await signIn(jwt(-3600))
    await sees('#login .error', 'This token has expired')
    await signIn(jwt(3600))
    await sees('#user', 'carol, reader')
    await sees('.tile', 'Events committed')
    node.secret('jwks', keys(newPair()))
    await sees('#login .error', 'This token is not accepted')
    assert.deepEqual(await texts('#view *'), [])
    await node.stop()
  },
  async 'a JWT that expires in a session leads back to the form'() {
    const node = await jwtNode('expiring')
    await page.goto(node.url + '/#/settings')
    await signIn(jwt(3600))
    await sees('#view', 'In force')
    await page.evaluate(token => sessionStorage.setItem('token', token), jwt(-3600)) // as it will be in two hours
    await sees('#login .error', 'This token has expired')
    assert.deepEqual([await storedToken(), await texts('#view *')], [null, []])
    await signIn(jwt(3600))
    await sees('#view', 'In force')
    await node.stop()
  },
  async 'only a wrong token is a refused login, and text that is no token gets a message'() {
    const node = await Node.make('logins', n => ({ auth: { identities_file: identities(n) } }))
    await page.goto(node.url + '/#/audit?action=login')
    for (const [token, error] of [['geheimes-pa\u00dfwort', 'ASCII'], ['x'.repeat(20000), 'at most 8192'], ['\u79d8\u5bc6', 'ASCII'], ['x'.repeat(8192), 'not accepted']]) {
      await signIn(token)
      await sees('#login .error', error)
      assert.equal(await storedToken(), null)
    }
    await fits('wrong-token')
    await signIn(`\ufeff ${ADMIN}\u200b `)
    await row('this token is not accepted')
    assert.deepEqual(await texts('[data-name=Result]'), ['refused'])
    await node.stop()
  },
  async 'the frame holds at every width, with a long name and a long problem'() {
    const node = await jwtNode('widths', { environment: 'production-trading' }), name = 'maximiliane.musterfrau-schmidt@research.trading.example.org'
    await node.cli('rule', 'set', 'prices-for-the-risk-desk', '--alarm', 'nodes_down < 1 in 1s', '--target', `http://127.0.0.1:${await freePort()}/`)
    await page.goto(node.url + '/#/alarms')
    await signIn(jwt(3600, name))
    await sees('#user', name)
    await sees('#health', '1 more')
    await row(/^prices-for-the-risk-deskalarm (failing|breaker)/)
    for (let width = 320; width <= 1920; width += 50) await fitsAt(width, 'long-name')
    await fits('long-name')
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
  }
}

run(tests, opened => { page = opened })
