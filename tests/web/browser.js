// browser.js - runs a file's tests in their order, on one page of Chromium, and has the steps that they share.
//
// An argument selects tests by a regular expression. A test may need the node of an earlier one.
// SCREENSHOTS=DIR saves each state at four widths, light and dark. CHROMIUM names another browser.
'use strict'

const assert = require('node:assert')
const path = require('node:path')
const { chromium } = require('playwright-core')
const { WAIT_MS } = require('./nodes')

let page

const sees = (selector, text) => page.locator(selector, { hasText: text }).first().waitFor()
const texts = selector => page.locator(selector).allTextContents()
const trade = (id, more) => ({ type: 'trade', source: 'feed-1', id, timestamp: new Date().toISOString(), symbol: 'AAPL', price: 187.5, size: 100, ...more })

const row = text => sees('tbody tr', text)
const problem = text => sees('#health a', text)
const field = name => page.getByLabel(name, { exact: true })
const press = name => page.getByRole('button', { name, exact: true }).click()

async function signIn(token) {
  await page.getByLabel('This node asks for a token').fill(token)
  await page.keyboard.press('Enter')
}

async function open(view, query = {}) {
  await page.mouse.move(0, 0) // a list stands still while the pointer rests on one of its links
  await page.evaluate(hash => new Promise(resolve => {
    addEventListener('hashchange', () => resolve(), { once: true })
    if (location.hash === hash) dispatchEvent(new Event('hashchange'))
    else location.hash = hash
  }), `#/${view}?${new URLSearchParams(query)}`)
  await page.locator('[aria-busy]').first().waitFor({ state: 'detached' })
}

// At this width nothing reaches over the screen's edge or out of its card, and a header that stays in sight has one line.
async function fitsAt(width, state) {
  await page.setViewportSize({ width, height: 800 })
  await page.waitForFunction(() => [...document.querySelectorAll('.plot:not([hidden]) .u-wrap')].every(plot => plot.clientWidth === plot.closest('.plot').clientWidth))
  assert.deepEqual(await page.evaluate(() => [document.documentElement, ...document.querySelectorAll('header, .card, .card > div:has(> table), .problem, td')]
    .filter(part => part.scrollWidth > part.clientWidth + 1 || (getComputedStyle(part).position === 'sticky' && part.offsetHeight > 50))
    .map(part => part.textContent.slice(0, 80))), [], `what is cut off in "${state}", at ${width} px`)
}

// This state fits, and no text has become an element. The navigation moves aside at 861 px, and tables get their columns at 1,155.
async function fits(state) {
  assert.equal(await page.locator('img').count(), 0)
  for (const [name, width] of [['narrow', 320], ['medium', 861], ['tight', 1155], ['wide', 1400]]) {
    await fitsAt(width, state)
    for (const colorScheme of process.env.SCREENSHOTS ? ['dark', 'light'] : []) {
      await page.emulateMedia({ colorScheme })
      await page.evaluate(() => new Promise(requestAnimationFrame))
      await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `${state}-${name}-${colorScheme}.png`), fullPage: true, clip: { x: 0, y: 0, width, height: 1400 } })
    }
  }
}

async function main(tests, takePage) {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM || '/usr/bin/chromium' })
  const errors = []
  try {
    // Chromium does not know the CA that a test makes.
    page = await (await browser.newContext({ ignoreHTTPSErrors: true, permissions: ['clipboard-read', 'clipboard-write'] })).newPage()
    takePage(page)
    page.setDefaultTimeout(WAIT_MS)
    page.on('request', request => { if (request.method() !== 'GET') errors.push(request.method() + ' ' + request.url()) })
    page.on('pageerror', error => errors.push(error.stack))
    page.on('console', message => { if (/Content.Security/.test(message.text())) errors.push(message.text()) })
    for (const [name, test] of Object.entries(tests)) {
      if (!new RegExp(process.argv[2] ?? '').test(name)) continue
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

const run = (tests, takePage) => main(tests, takePage).then(() => 0, error => { console.error(error); return 1 }).then(process.exit)

module.exports = { field, fits, fitsAt, open, press, problem, row, run, sees, signIn, texts, trade }
