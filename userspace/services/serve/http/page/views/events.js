// events.js - finds events, draws the chart of a symbol, and downloads what was found.
import { LENGTHS, candles, gapsOf, warningsOf } from '../candles.js'
import { bad, button, link, make, mono, note, show, table, url, why } from '../elements.js'
import { bytes, iso, moment, zone, zoned } from '../format.js'
import { follow, past, perSecond } from '../metrics.js'
import { zoomOf } from '../plot.js'
import { Refusal, ask, parse, reason } from '../requests.js'
import { ZONE } from '../view.js'

const ROWS = 50
const BUSY_PER_S = 5000
const STALE_S = 15

/** Is the node far behind its cluster? An unknown lag is NaN, and counts as stale. */
const isStale = () => !((past.at(-1)?.sum('cluster_lag_seconds') ?? 0) < STALE_S)
/** A region that was cut off during a failover keeps its own leader, so it reports no lag. */
const isRegionSilent = () => (past.at(-1)?.sum('region_unreachable_seconds') ?? 0) >= STALE_S

/** @param {Decimal} [bid] @param {Decimal} [offer] */
const sides = (bid, offer) => (bid === undefined && offer === undefined ? '' : `${bid ?? '–'} / ${offer ?? '–'}`)
/** @param {LogEvent} e */
const price = e => e.price ?? e.close ?? (e.cancels && `cancels ${e.cancels}`) ?? sides(e.bidPrice ?? e.bids?.[0]?.price, e.askPrice ?? e.asks?.[0]?.price)
/** @param {LogEvent} e */
const size = e => e.size ?? e.volume ?? sides(e.bidSize ?? e.bids?.[0]?.size, e.askSize ?? e.asks?.[0]?.size)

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

/** A link could not send the token. An answer that breaks off is not saved. @param {Query} filter @param {AbortSignal} signal */
function downloads(filter, signal) {
  const said = make('span', { class: 'note', role: 'status' }, 'Download all')
  /** @param {string} format */
  async function save(format) {
    show(said, 'Downloading …')
    try {
      const answer = await ask(url('/events', { ...filter, format }), signal), blob = await answer.blob(), href = URL.createObjectURL(blob)
      make('a', { href, download: `${filter.symbol ?? 'events'}.${format}` }).click()
      setTimeout(() => URL.revokeObjectURL(href), 60000)
      show(said, 'Saved ' + bytes(blob.size), gapsOf(answer.headers.get('Sluice-Gaps')), ...warningsOf(answer.headers.get('Sluice-Warnings')?.split(', ')))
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
    { name: 'source', label: 'Source' }, { name: 'from', label: 'From', hint: '1h ago' }, { name: 'to', label: 'To', hint: '16:00' },
    ZONE, { name: 'length', label: 'Bars', choices: ['auto', ...Object.keys(LENGTHS)] },
    { name: 'conditions', label: 'Sale conditions', choices: ['default', 'none', 'cta', 'utp'] },
    { name: 'where', label: 'Pattern', hint: '{"price": [{"numeric": [">", 100]}]}', kind: 'long' }, { name: 'paused', label: 'Pause', kind: 'check' },
    { name: 'as-sent', label: 'As sent', kind: 'check' }, { name: 'allow-stale', label: 'Allow stale data', kind: 'check' }])
  const types = /** @type {HTMLSelectElement} */ (form.elements.namedItem('type'))
  follow(view.signal, now => {
    for (const { labels: { type } } of now.of('events_decoded_total'))
      if (![...types.options].some(option => option.value === type)) types.append(make('option', { value: type }, type))
  })
}

/** @param {import('../view.js').View} view */
export function events(view) {
  const { query } = view, zoom = zoomOf(query.zoom)
  /** @type {Query} */
  const filter = Object.fromEntries(['symbol', 'type', 'source', 'from', 'to', 'where', 'allow-stale'].filter(key => query[key]).map(key => [key, query[key]]))
  if (zoom) [filter.from, filter.to] = zoom.map(iso)
  const isAll = Object.keys(filter).length === 0 && !query.after
  filter['time-zone'] = zone
  search(view)
  if (filter.symbol) candles(view, { ...filter }, () => Boolean(query.paused))
  if (query['as-sent']) filter['as-sent'] = 'true' // bars always apply cancels
  const said = make('div', { id: 'found' }), body = make('div', { id: 'events' })
  view.card('').append(make('div', { class: 'tools' }, said, downloads(filter, view.signal)), body)
  let isLoaded = false
  view.watch(said, async () => {
    // A row must not move away while somebody is about to choose it.
    if (isLoaded && (query.paused || body.matches(':focus-within, :has(a:hover)'))) return
    // The second metrics say whether the node is busy.
    if (isAll && past.length < 2) await new Promise(resolve => { follow(view.signal, () => past.length > 1 && resolve(0)); setTimeout(resolve, 3000) })
    const sampled = isAll && (perSecond('log_events') ?? 0) > BUSY_PER_S ? await sample(view) : []
    /** @type {{ events: LogEvent[], gaps?: number, next?: string, nextEpoch?: number, warning?: string, warnings?: string[] }} */
    const found = sampled.length > 0 ? { events: sampled } : await view.json('/events', { ...filter, limit: ROWS, order: 'newest', after: query.after })
    isLoaded = true
    show(body, table(found.events, isAll ? 'The log has no events yet.' : 'There is no such event.', [
      [zoned('Time'), e => moment(e.timestamp), 'whole'], ['Type', e => e.type], ['Symbol', e => e.symbol && link(e.symbol, 'events', { ...query, symbol: e.symbol, after: '' })],
      ['Price', price, 'number'], ['Size', size, 'number'], ['Source', e => e.source], ['Id', e => mono(e.id)], ['Risk', e => e.risk, 'number'],
      ['Why', e => why(e.ingestionId), 'number']]),
    make('div', { class: 'buttons' }, query.after && link('Newest', 'events', { ...query, after: '' }), found.next && link('Older', 'events', { ...query, after: found.nextEpoch ? `${found.next}@${found.nextEpoch}` : found.next })))
    return [note(found.events.length > 0 && (sampled.length > 0 ? 'These are a sample of the newest.' : 'The newest come first.'),
      found.events.length > 0 && !filter.symbol && ' Choose a symbol for a chart.', gapsOf(found.gaps),
      isStale() && bad(' This node is behind its cluster, so newer events may be missing. Open the console of another node.'),
      isRegionSilent() && bad(' The other region is unreachable. If it has taken over, only its nodes have the newer events.'),
      ...warningsOf(found.warnings),
      found.warning === 'failover' && bad(' A forced failover may have replaced events of the pages before this one. Choose Newest to begin again.'))]
  }, 2000, 20)
}
