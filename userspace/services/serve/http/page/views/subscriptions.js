// subscriptions.js - the named subscriptions, and how far each one lags; or the shares of one of them.
import { badge, caution, link, make, mono, note, table } from '../elements.js'
import { bytes, count, moment, number, seconds, zoned } from '../format.js'

const BEHIND_S = 60 // as for a rule, whose lag is a problem from then on

/** @typedef {Subscription & { numbers: number[] }} Row */

/** Joins the shares of a group that have the same reader, position, lag and state. @param {Subscription[]} shares */
function rowsOf(shares) {
  /** @type {Map<string, Row>} */
  const rows = new Map()
  for (const s of shares) {
    const key = JSON.stringify(s.group ? [s.name, s.member, s.holder, s.position, s.ownLagEvents, s.ownLagSeconds, s.stuck, s.skips] : [s.name, s.share])
    const row = rows.get(key) ?? { ...s, numbers: [] }
    row.numbers.push(s.share ?? 0)
    rows.set(key, row)
  }
  return [...rows.values()]
}

/** For example, ' (shares 0-3, 8 of 16)'. @param {Row} row */
function sharesText({ numbers, shares }) {
  const firsts = numbers.filter(n => !numbers.includes(n - 1))
  const lasts = numbers.filter(n => !numbers.includes(n + 1))
  const ranges = firsts.map((first, i) => (first === lasts[i] ? first : `${first}-${lasts[i]}`))
  return (shares ?? 0) > 1 && ` (${numbers.length > 1 ? 'shares' : 'share'} ${ranges.join(', ')} of ${shares})`
}

/** The share's own events. If they are not known, those of the whole log are their limit. @param {Subscription} s */
function eventsText(s) {
  if (s.ownLagEvents === null) return s.lagEvents === null ? number(null) : `≤ ${number(s.lagEvents)}`
  return `${s.ownLagEstimated ? '~' : ''}${number(s.ownLagEvents)}`
}

/** The share's part of the log's bytes, in proportion to its events. @param {Subscription} s */
function ownBytes({ lagBytes, lagEvents, ownLagEvents }) {
  return lagBytes && lagEvents ? Math.round(lagBytes * (ownLagEvents ?? lagEvents) / lagEvents) : lagBytes
}

/** @param {Subscription} s */
const lagOf = s => s.ownLagSeconds ?? s.lagSeconds

/** @template {Subscription} S @param {S[]} rows */
const slowestFirst = rows => rows.toSorted((a, b) => (lagOf(b) ?? 0) - (lagOf(a) ?? 0))

/** The worst state of these shares. @param {Subscription[]} shares */
function stateOf(shares) {
  if (shares.some(s => s.stuck)) return 'stuck'
  if (shares.some(s => s.group && !s.held)) return 'unread'
  if (shares.some(s => (lagOf(s) ?? 0) > BEHIND_S)) return 'behind'
  return shares.every(s => s.held) ? 'connected' : 'idle'
}

/** A subscription as a whole: the sums of its shares, or else the limits that its slowest share gives. @param {Subscription[]} shares */
function whole(shares) {
  const [slowest] = slowestFirst(shares)
  /** @param {(s: Subscription) => number | null} of */
  const known = of => (shares.some(s => of(s) === null) ? null : shares.map(s => Number(of(s))))
  /** @param {(s: Subscription) => number | null} of */
  const most = of => known(of)?.reduce((a, b) => Math.max(a, b)) ?? null
  return {
    ...slowest, all: shares, lagEvents: most(s => s.lagEvents), lagBytes: most(s => s.lagBytes),
    ownLagEvents: known(s => s.ownLagEvents)?.reduce((a, b) => a + b) ?? null, ownLagEstimated: shares.some(s => s.ownLagEstimated)
  }
}

/** @param {Subscription[]} shares */
function readers(shares) {
  const held = shares.filter(s => s.held)
  if (shares[0].group) return count(new Set(held.map(s => s.member)).size, 'member')
  return [...new Set(held.map(s => s.holder))].join(', ')
}

/** @returns {[string, (s: Subscription) => Child, string?][]} */
const lagColumns = () => [['Lag', s => seconds(lagOf(s)), 'number'], ['Events behind', eventsText, 'number'],
  ['Bytes behind', s => bytes(ownBytes(s)), 'number'], [zoned('Moved'), s => moment(s.movedTime), 'number'], ['Pattern', s => mono(s.pattern)]]

/** @param {Subscription[]} shares of all subscriptions */
function list(shares) {
  const rows = [...new Set(shares.map(s => s.name))].map(name => whole(shares.filter(s => s.name === name)))
  return table(slowestFirst(rows), 'The cluster keeps the position of no subscription.', [
    ['Name', s => link(make('b', {}, s.name), 'subscriptions', { name: s.name })], ['State', s => badge(stateOf(s.all))], ['Readers', s => readers(s.all)],
    ['Shares', s => s.shares && link(s.shares, 'subscriptions', { name: s.name }), 'number'], ...lagColumns()])
}

/** @param {Subscription[]} shares of one subscription */
const details = shares => table(slowestFirst(rowsOf(shares)), 'There is no such subscription.', [
  ['Name', s => make('b', {}, s.name, sharesText(s))], ['State', s => badge(stateOf([s]))],
  ['Reader', s => (s.member ? `member ${s.member} (${s.holder})` : s.holder)], ['Member’s name', s => s.memberName],
  ['Position', s => mono(s.position)], ...lagColumns(), ['Will skip', s => mono(s.skips?.join(' '))]])

/** @param {import('../view.js').View} view */
export function subscriptions(view) {
  const { name } = view.query
  view.watch(view.card(''), async () => {
    /** @type {{ subscriptions: Subscription[], note?: string }} */
    const { subscriptions: shares, note: remark } = await view.json('/subscriptions')
    return [caution(remark), name ? details(shares.filter(s => s.name === name)) : list(shares), name && note(link('Show all subscriptions', 'subscriptions'))]
  })
}
