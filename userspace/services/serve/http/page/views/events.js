// events.js - finds events, draws the chart of a symbol, and downloads what was found.
import { LENGTHS, candles, warningsOf } from '../candles.js'
import { amended, badgeOf, countsOf, unmarked, withChanges } from '../changes.js'
import { depth } from '../depth.js'
import { bad, button, link, loading, make, mono, note, show, table, url, why } from '../elements.js'
import { bytes, count, kindOf, moment, number, sentence, zone, zoned } from '../format.js'
import { follow, isRegionSilent, isStale, past, perSecond } from '../metrics.js'
import { similar } from '../names.js'
import { lacksOf } from '../periods.js'
import { Refusal, parse, reason } from '../requests.js'
import { RANGE, SOURCES } from '../view.js'

const ROWS = 50
const BUSY_PER_S = 5000
const PAUSE_MS = 1500
const ASIDE_TIMEOUT_S = 10 // of the queries that the table does not need
const OLDER_TIMEOUT_S = 2
const REMOVED_PAUSE_MS = 30000

/** @typedef {LogEvent & { change?: Change }} Row */

/** @param {Decimal} [bid] @param {Decimal} [offer] */
const sides = (bid, offer) => (bid === undefined && offer === undefined ? '' : `${bid ?? '–'} / ${offer ?? '–'}`)
/** @param {Row} e */
const price = e => (e.change && amended(e.change, 'price')) ?? e.price ?? e.close ?? (e.cancels && `cancels ${e.cancels}`) ?? sides(e.bidPrice ?? e.bids?.[0]?.price, e.askPrice ?? e.asks?.[0]?.price)
/** @param {Row} e */
const size = e => (e.change && amended(e.change, 'size')) ?? e.size ?? e.volume ?? sides(e.bidSize ?? e.bids?.[0]?.size, e.askSize ?? e.asks?.[0]?.size)

/** False for a list and for a long number. @param {unknown} value @returns {value is object} */
const isObject = value => value != null && Object.getPrototypeOf(value) === Object.prototype
/** Nested messages and maps are flat, and lists are JSON. @param {string} path @param {unknown} value @returns {string[]} */
const pairs = (path, value) => (isObject(value)
  ? Object.entries(value).flatMap(([name, inner]) => pairs(path ? `${path}.${name}` : name, inner))
  : [`${path}: ${Array.isArray(value) ? JSON.stringify(value) : value}`])
/** The fields of a user's own message are under the type's name, without those that do not fit. @param {LogEvent} e */
function ownFields(e) {
  const message = Object.entries(e).find(([name]) => name === e.type)?.[1]
  const fields = isObject(message) && pairs('', message).join(', ')
  return e.schemaError ? make('span', {}, bad(`Does not fit its schema: ${e.schemaError}.`), fields && ' ' + fields) : fields
}

/**
 * The next events that are committed. On a busy node, a query for the newest ones would first have to index the end of
 * the log, which takes seconds of the time that the node needs for events.
 * @param {import('../view.js').View} view @returns {Promise<LogEvent[]>}
 */
async function sample(view) {
  const reader = (await view.ask('/subscribe?format=ndjson')).body?.pipeThrough(new TextDecoderStream()).getReader()
  if (!reader) return []
  const end = setTimeout(() => reader.cancel().catch(() => {}), 2000)
  let text = ''
  for (let piece; text.split('\n', ROWS + 1).length <= ROWS && !(piece = await reader.read()).done;) text += piece.value
  clearTimeout(end)
  await reader.cancel()
  return text.split('\n', ROWS + 1).slice(0, -1).map(parse).filter(e => !e.error).toReversed()
}

/** A link could not send the token. An answer that breaks off is not saved. @param {import('../view.js').View} view @param {Query} filter */
function downloads(view, filter) {
  const said = make('span', { class: 'note', role: 'status' }, 'Download all')
  /** @param {string} format */
  async function save(format) {
    show(said, 'Downloading …')
    try {
      const answer = await view.ask(url('/events', { ...filter, format }), view.signal), blob = await answer.blob(), href = URL.createObjectURL(blob)
      make('a', { href, download: `${filter.symbol ?? 'events'}.${format}` }).click()
      setTimeout(() => URL.revokeObjectURL(href), 60000)
      show(said, 'Saved ' + bytes(blob.size), ...lacksOf({ gaps: Number(answer.headers.get('Sluice-Gaps')) }, filter), ...warningsOf(answer.headers.get('Sluice-Warnings')?.split(', ')))
    } catch (error) {
      show(said, bad(error instanceof Refusal ? reason(error) : 'The download broke off, so nothing was saved.'))
    }
  }
  return make('div', { class: 'buttons' }, said, ...[['CSV', 'csv'], ['JSON', 'ndjson'], ['Parquet', 'parquet']].map(([name, format]) => button(name, () => save(format))))
}

/** @param {import('../view.js').View} view */
function search(view) {
  const form = view.form([
    { name: 'symbol', label: 'Symbol', hint: 'AAPL' }, { name: 'type', label: 'Type', choices: ['all', 'trade', 'quote', 'orderbook', 'bar'] },
    SOURCES, ...RANGE,
    { name: 'length', label: 'Bars', choices: ['auto', ...Object.keys(LENGTHS)] },
    { name: 'conditions', label: 'Sale conditions', choices: ['default', 'none', 'cta', 'utp'] },
    { name: 'where', label: 'Pattern', hint: '{"price": [{"numeric": [">", 100]}]}', kind: 'long' }, { name: 'paused', label: 'Pause', kind: 'check' },
    { name: 'as-sent', label: 'As sent', kind: 'check' }, { name: 'allow-stale', label: 'Allow stale data', kind: 'check' }])
  const types = /** @type {HTMLSelectElement} */ (form.elements.namedItem('type'))
  follow(view.signal, now => {
    for (const { labels: { type } } of now.of('events_decoded_total'))
      if (![...types.options].some(option => option.value === type)) types.append(make('option', { value: type }, type))
  })
}

/** What an empty result was searched for. @param {Query} filter */
function nothing({ symbol, type, source, from, to, where }) {
  const names = [symbol && `the symbol "${symbol}"`, type && `the type ${type}`, source && `the source "${[source].flat().join('" or "')}"`, where && `the pattern ${where}`].filter(Boolean)
  const times = [from && ` from ${from}`, to && ` before ${to}`].filter(Boolean).join(' and')
  return `There is no event${names.length > 0 ? ' with ' + new Intl.ListFormat('en').format(names.map(String)) : ''}${times && zoned(times)}.`
}

/**
 * Keeps the number of events current. Counting may read much more than a page does, so the table neither waits for it nor fails with it.
 * If the number of withdrawn or changed events changes, the chart and the table follow at once.
 * @param {import('../view.js').View} view @param {Element} total @param {Query} filter @param {() => boolean} isSampled
 */
function watchTotal(view, total, filter, isSampled) {
  let last = ''
  total.append('Counting …')
  view.watch(total, async () => {
    if (last && view.query.paused) return
    if (isSampled()) return []
    try {
      const { counts: [{ events: n }], withdrawn, changes } = await view.json('/events', { ...filter, count: 'true', changes: 1, timeout: ASIDE_TIMEOUT_S })
      const now = [withdrawn, changes.cancelled, changes.corrected].join()
      if (last && now !== last) view.root.querySelectorAll('#bars, #found').forEach(part => part.dispatchEvent(new Event('outdated')))
      last = now
      return [make('b', {}, count(n, 'event') + '.'), withdrawn && bad(` ${number(withdrawn)} withdrawn.`), ...countsOf(changes), ...(n === 0 || view.sources?.[1] ? await similar(view, filter) : [])]
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      return [`The events are not counted. ${sentence(reason(error))}`]
    }
  }, PAUSE_MS, 20)
}

/**
 * A page of the table. If the node refuses to say which trades stand, as for two sources that may have the same ones, the page has
 * the rows as they were sent, and the refusal.
 * @param {import('../view.js').View} view @param {Query} query
 */
async function newest(view, query) {
  try {
    return await view.json('/events', query)
  } catch (error) {
    if (!(error instanceof Refusal) || error.status !== 400 || query['as-sent']) throw error
    return { ...await view.json('/events', { ...query, 'as-sent': 'true' }), refusal: error.message }
  }
}

/**
 * The position of the next page, unless that is known to be empty. A full page has one, even if it has the last event.
 * @param {import('../view.js').View} view @param {Query} filter @param {{ next?: string, nextEpoch?: number, refusal?: string }} page
 */
async function older(view, filter, { next, nextEpoch, refusal }) {
  const after = next && nextEpoch ? `${next}@${nextEpoch}` : next
  const page = after && await view.json('/events', { ...filter, ...(refusal && { 'as-sent': 'true' }), order: 'newest', after, limit: 1, timeout: OLDER_TIMEOUT_S })
    .catch(error => { if (!(error instanceof Refusal)) throw error })
  return page?.events?.length === 0 ? undefined : after
}

/**
 * Says on which days of the range the log has lost events by retention or a prune, which no answer of the chart or the table does.
 * @param {import('../view.js').View} view @param {Query} filter
 */
function watchRemoved(view, { symbol, source, type, 'allow-stale': stale }) {
  const body = view.card('', 'bare optional')
  body.append('') // in place of "Loading"
  view.watch(body, async () => {
    try {
      const days = await view.days()
      /** @type {{ coverage: Covered[] }} */
      const { coverage } = await view.json('/coverage', { symbol, source, type, ...days, 'group-by': 'source,type,day', 'as-sent': 'true', 'allow-stale': stale, timeout: ASIDE_TIMEOUT_S })
      const removed = [...new Set(coverage.filter(row => row.reason === 'retention').map(row => row.day))]
      return [removed.length > 0 && note(bad(make('span', {}, 'Retention or a prune has removed events of ',
        link(removed.length > 1 ? count(removed.length, 'day') : removed[0], 'coverage', { symbol, source, ...days }), ', so this view may lack some.')))]
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      // The table shows the other refusals itself.
      return [error.status === 200 && note(`The range is not checked for removed events. ${error.message}`)]
    }
  }, REMOVED_PAUSE_MS, 30)
}

/** The second metrics say whether the node is busy. @param {AbortSignal} signal */
const knowsLoad = signal => new Promise(resolve => { follow(signal, () => past.length > 1 && resolve(0)); setTimeout(resolve, 3000) })

/** @param {import('../view.js').View} view */
export async function events(view) {
  const { query } = view
  /** @type {Query} */
  const filter = Object.fromEntries(['symbol', 'type', 'source', 'from', 'to', 'where', 'allow-stale'].filter(key => query[key]).map(key => [key, view.with({})[key]]))
  const isAll = Object.keys(filter).length === 0 && !query.after
  filter['time-zone'] = zone
  search(view)
  if (!isAll) watchRemoved(view, filter)
  if (filter.symbol) candles(view, { ...filter })
  if (filter.symbol) depth(view, filter)
  if (query['as-sent']) filter['as-sent'] = 'true' // bars always apply cancels
  const said = make('div', { id: 'found' }), total = make('p', { id: 'total' }), body = make('div', { id: 'events' })
  view.card('').append(make('div', { class: 'tools' }, make('div', { class: 'tools' }, total, said), downloads(view, filter)), body)
  const isSampled = () => isAll && (perSecond('log_events') ?? 0) > BUSY_PER_S
  let isLoaded = false
  // This wait costs the node nothing, so it is no part of a turn, whose duration would lengthen the pause after it.
  said.append(loading())
  if (isAll) await knowsLoad(view.signal)
  view.watch(said, async () => {
    // A row must not move away while somebody is about to choose it.
    if (isLoaded && (query.paused || body.matches(':focus-within, :has(a:hover)'))) return
    const sampled = isSampled() ? await sample(view) : []
    /** @type {{ events: LogEvent[], next?: string, nextEpoch?: number, warning?: string, refusal?: string } & Remarks} */
    const found = sampled.length > 0 ? { events: sampled } : await newest(view, { ...filter, limit: ROWS, order: 'newest', after: query.after })
    const after = await older(view, filter, found)
    /** @type {Awaited<ReturnType<typeof withChanges>> & { fault?: string }} */
    const { rows, changes, fault } = sampled.length > 0 ? { rows: sampled } : await withChanges(view, { ...filter, timeout: ASIDE_TIMEOUT_S }, found.events, Boolean(after))
      .catch(error => { if (error instanceof Refusal) return { rows: found.events, fault: error.message }; throw error })
    if (!isLoaded) watchTotal(view, total, filter, isSampled)
    isLoaded = true
    /** @type {[string, typeof ownFields, string][]} */
    const fields = found.events.some(ownFields) ? [['Fields', ownFields, 'text']] : []
    show(body, table(rows, isAll ? 'The log has no events yet.' : nothing(filter), [
      [zoned('Time'), e => moment(e.timestamp), 'whole'], ['Type', e => make('span', {}, kindOf(e), e.change && ' ', e.change && badgeOf(e.change))], ['Symbol', e => e.symbol && link(e.symbol, 'events', view.with({ symbol: e.symbol, after: '' }))],
      ['Price', price, 'number'], ['Size', size, 'number'], ...fields, ['Source', e => e.source], ['Id', e => mono(e.id)], ['Risk', e => e.risk, 'number'],
      ['Why', e => why(e.ingestionId), 'number']]),
    make('div', { class: 'buttons' }, query.after && link('Newest', 'events', view.with({ after: '' })), after && link('Older', 'events', view.with({ after }))))
    return [note(found.events.length > 0 && (sampled.length > 0 ? 'These are a sample of the newest.' : 'The newest come first.'),
      found.events.length > 0 && !filter.symbol && ' Choose a symbol for a chart.', ...lacksOf(found, filter),
      unmarked(changes), fault && bad(` Cancelled and corrected trades are not marked. ${sentence(fault)}`),
      found.refusal && bad(` These rows are as they were sent. ${sentence(found.refusal)}`),
      isStale() && bad(' This node is behind its cluster, so newer events may be missing. Open the console of another node.'),
      isRegionSilent() && bad(' The other region is unreachable. If it has taken over, only its nodes have the newer events.'),
      ...warningsOf(found.warnings, found.withdrawn),
      found.warning === 'failover' && bad(' A forced failover may have replaced events of the pages before this one. Choose Newest to begin again.'))]
  }, PAUSE_MS, 20)
}
