// symbols.js - each symbol with its last trade and quote, or its last stored bar or order book, and its rate. Only one page of them is drawn.
import { link, make, note, show, table, why } from '../elements.js'
import { count, moment, number, rate, zoned } from '../format.js'
import { lacksOf } from '../periods.js'
import { reason } from '../requests.js'

const ROWS = 100
const OTHERS_TIMEOUT_S = 10

/** @typedef {{ symbol: string, events: number, trade?: LogEvent, quote?: LogEvent, type?: string, stored?: number, last?: LogEvent }} Row */

/** @param {Row} row */
const newest = ({ trade, quote, last }) => (quote && quote.timestamp > (trade?.timestamp ?? '') ? quote : trade ?? last)
/** @param {Row} row */
const price = ({ trade, last }) => trade?.price ?? last?.close

/** The node sorts by symbol, and equal rows keep that order. @type {Record<string, (a: Row, b: Row) => number>} */
const ORDERS = {
  rate: (a, b) => b.events - a.events,
  symbol: (a, b) => (a.symbol < b.symbol ? -1 : 1),
  price: (a, b) => Number(price(b) ?? -Infinity) - Number(price(a) ?? -Infinity) || 0,
  time: (a, b) => (newest(b)?.timestamp ?? '').localeCompare(newest(a)?.timestamp ?? '')
}

/** The last answer, so that another page or search is there at once. @type {Row[] | undefined} */
let known
/** The symbols that have order books or stored bars, with the number and the last of those. @type {Map<string, Row>} */
let others = new Map()
/** The number of gaps in the last minute. @type {number | undefined} */
let recentGaps

/** @param {import('../view.js').View} view */
async function load(view) {
  const [latest, { counts, gaps }] = await Promise.all([view.events('/latest', {}), view.json('/events', { 'group-by': 'symbol', from: '1m ago', 'as-sent': 'true' })])
  recentGaps = gaps
  /** @type {Map<string, Row>} */
  const rows = new Map()
  /** @param {string} symbol */
  const row = (symbol = '') => rows.get(symbol) ?? /** @type {Row} */ (rows.set(symbol, { symbol, events: 0 }).get(symbol))
  for (const e of latest) row(e.symbol)[e.type === 'quote' ? 'quote' : 'trade'] = e
  for (const { symbol, events } of counts) if (symbol) row(symbol).events = events
  return [...rows.values()]
}

/** Adds the symbols that have neither a trade nor a quote. @param {Row[]} rows */
function withOthers(rows) {
  const all = new Map(rows.map(r => [r.symbol, r]))
  for (const [symbol, other] of others) {
    const row = all.get(symbol)
    if (!row || !newest(row)) all.set(symbol, { ...other, ...row })
  }
  return [...all.values()]
}

/**
 * Counts the order books and stored bars. Each last event takes a query, so only the shown symbols get theirs, and keep it until
 * their count changes. A symbol that has both shows its bar, which has a price.
 * @param {import('../view.js').View} view @param {() => void} redraw
 */
async function loadOthers(view, redraw) {
  /** @type {typeof others} */
  const counted = new Map()
  let failure // of one count, which must not hide the other
  for (const type of ['orderbook', '_bar']) {
    const { counts = [] } = await view.json('/events', { type, 'group-by': 'symbol', timeout: OTHERS_TIMEOUT_S }).catch(error => (failure = error))
    for (const { symbol, events: stored } of counts) {
      const old = others.get(symbol)
      if (symbol) counted.set(symbol, { symbol, events: 0, type, stored, last: old?.stored === stored ? old?.last : undefined })
    }
  }
  others = counted
  try {
    for (const { symbol, type, stored, last: kept } of choose(view, withOthers(known ?? [])).shown) {
      if (!type || kept) continue
      const [last] = await view.events('/events', { type, symbol, order: 'newest', limit: 1, timeout: OTHERS_TIMEOUT_S })
      others.set(symbol, { symbol, events: 0, type, stored, last })
    }
  } finally {
    redraw()
  }
  if (failure) throw failure
}

/**
 * Books and bars may be many, or in the archive. So they have their own loop, and the list neither waits for them nor fails with them.
 * @param {import('../view.js').View} view @param {Element} remark @param {() => void} redraw
 */
function watchOthers(view, remark, redraw) {
  remark.append(note('Looking for symbols that have only order books or bars …'))
  view.watch(remark, () => loadOthers(view, redraw).then(() => [make('div')],
    error => [note(`Symbols that have only order books or bars may be missing, or lack their price. ${reason(error)}`)]), 30000, 20)
}

/** The rows that match the search, and the page of them. @param {import('../view.js').View} view @param {Row[]} all */
function choose({ query }, all) {
  const part = (query.find ?? '').toLowerCase(), order = Object.entries(ORDERS).find(([name]) => name === query.sort)?.[1] ?? ORDERS.rate
  const rows = all.filter(row => row.symbol.toLowerCase().includes(part)).toSorted(order)
  const pages = Math.ceil(rows.length / ROWS), page = Math.max(1, Math.min(pages, Math.floor(Number(query.page)) || 1))
  return { rows, pages, page, shown: rows.slice((page - 1) * ROWS, page * ROWS) }
}

/** @param {import('../view.js').View} view @param {Row[]} all */
function draw(view, all) {
  const { query } = view, { rows, pages, page, shown } = choose(view, all)
  return [
    rows.length > 0 && make('div', { class: 'tools' }, note(`${count(rows.length, 'symbol')}. The rate is that of the last minute.`),
      pages > 1 && make('div', { class: 'buttons' }, page > 1 && link('Previous', 'symbols', { ...query, page: page - 1 }),
        note(`Page ${page} of ${number(pages)}`), page < pages && link('Next', 'symbols', { ...query, page: page + 1 }))),
    table(shown, all.length > 0 ? 'No symbol has this text.' : 'The log has no trades, quotes, order books or bars yet.', [
      ['Symbol', r => link(make('b', {}, r.symbol), 'events', { symbol: r.symbol })],
      ['Last price', price, 'number'], ['Size', r => r.trade?.size, 'number'],
      ['Bid', r => r.quote?.bidPrice, 'number'], ['Ask', r => r.quote?.askPrice, 'number'],
      ['Events', r => rate(r.events / 60), 'number'], [zoned('Time'), r => moment(newest(r)?.timestamp), 'number'],
      ['Why', r => { const e = newest(r); return e && why(e.ingestionId) }, 'number']])]
}

/** @param {import('../view.js').View} view */
export function symbols(view) {
  view.form([{ name: 'find', label: 'Symbol contains' }, { name: 'sort', label: 'Sort by', choices: Object.keys(ORDERS) }])
  const body = make('div'), remark = make('div')
  const drawn = () => make('div', {}, ...lacksOf({ gaps: recentGaps }, { from: '1m ago' }), ...draw(view, withOthers(known ?? [])))
  let isCurrent = false // otherwise the body may show an error, which has to stay
  view.card('').append(body, remark)
  if (known) body.append(drawn())
  view.watch(body, async () => {
    isCurrent = false
    known = await load(view)
    isCurrent = true
    if (!remark.hasChildNodes()) watchOthers(view, remark, () => { if (isCurrent) show(body, drawn()) })
    return [drawn()]
  }, 3000, 20)
}
