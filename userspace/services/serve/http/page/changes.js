// changes.js - cancelled and corrected trades: their count, their rows in the table of events, and their marks on a chart.
import { link, make, shape, url } from './elements.js'
import { moment, number, unix } from './format.js'
import { place } from './periods.js'

/** The most trades that the node lists. */
export const CHANGES_MAX = 200
/** @type {Record<string, string>} */
const SIGNS = { cancelled: '×', corrected: 'Δ' }

/** @param {Changes | undefined} changes */
export const countsOf = changes => /** @type {const} */ (['cancelled', 'corrected']).map(kind =>
  changes && changes[kind] > 0 && make('span', { class: 'warn' }, ` ${SIGNS[kind]}\u00a0${number(changes[kind])} ${kind}.`))

/** @param {Changes | undefined} changes */
export const unmarked = changes => changes && changes.trades.length < changes.cancelled + changes.corrected &&
  make('span', { class: 'warn' }, ` Only the newest ${changes.trades.length} cancelled or corrected trades are marked: choose a shorter range.`)

/** @param {Change} change */
const textOf = ({ kind, sent, by }) =>
  `The trade ${sent.id}, ${sent.price} × ${sent.size}, was ${kind}${kind === 'corrected' ? ` to ${by.price} × ${by.size}` : ''} at ${moment(by.timestamp)}`

/** @param {Change} change */
export const badgeOf = change => link(make('span', { class: 'badge warn', title: textOf(change) }, change.kind), 'why', { id: change.sent.ingestionId })

/** The value that was sent is struck out, if it does not stand. @param {Change} change @param {'price' | 'size'} member */
export const amended = ({ kind, sent, by }, member) => (kind === 'corrected' && String(sent[member]) === String(by[member]) ? sent[member]
  : make('span', {}, make('s', {}, sent[member]), kind === 'corrected' && ` ${by[member] ?? 0}`))

/** @param {Change[]} trades @param {number[]} range */
export const changeMarks = (trades, range) => trades.map(change => {
  const time = unix(change.sent.timestamp), { x } = place({ from: time, to: time }, range).box
  return shape('a', { class: 'change', href: url('#/why', { id: change.sent.ingestionId }) }, shape('title', {}, textOf(change)),
    shape('line', { x1: x, x2: x, y1: 42, y2: '100%' }), shape('text', { x, y: 38 }, SIGNS[change.kind]))
})

/** The order of the table, as for a sort. @param {LogEvent} a @param {LogEvent} b */
export function newestFirst(a, b) {
  const [first, second] = [a, b].map(e => e.timestamp + e.ingestionId.replace(/\d+/g, digits => digits.padStart(20, '0')))
  return first < second ? 1 : first > second ? -1 : 0
}

/**
 * Adds the cancelled trades to a page of events, from the last event of the page before to its own last one.
 * @param {import('./view.js').View} view @param {Query} filter @param {LogEvent[]} events @param {boolean} hasOlder
 * @returns {Promise<{ rows: (LogEvent & { change?: Change })[], changes?: Changes }>}
 */
export async function withChanges(view, filter, events, hasOlder) {
  const { after } = view.query, oldest = hasOlder ? events.at(-1) : undefined
  /** @type {LogEvent | undefined} */
  const before = after ? await view.json('/events/' + encodeURIComponent(after.split('@')[0])).catch(() => events[0]) : undefined
  /** @type {{ changes: Changes }} */
  const { changes } = await view.json('/events', { ...filter, from: oldest?.timestamp ?? filter.from, to: before ? Date.parse(before.timestamp) + 1 : filter.to,
    'as-sent': 'true', limit: 1, changes: CHANGES_MAX })
  const byId = new Map(changes.trades.map(change => [change.sent.ingestionId, change]))
  const cancelled = changes.trades.filter(({ kind }) => kind === 'cancelled').map(({ sent }) => sent).filter(e =>
    (!before || newestFirst(before, e) < 0) && (!oldest || newestFirst(e, oldest) < 0) && !events.some(shown => shown.ingestionId === e.ingestionId))
  return { changes, rows: [...events, ...cancelled].toSorted(newestFirst).map(e => ({ ...e, change: byId.get(e.ingestionId) })) }
}
