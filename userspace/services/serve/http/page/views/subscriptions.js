// subscriptions.js - the named subscriptions, and how far each one lags.
import { badge, make, mono, table } from '../elements.js'
import { bytes, moment, number, seconds, zoned } from '../format.js'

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

/** The share's own events. If they are not known, those of the whole log are their limit. @param {Row} s */
function eventsText(s) {
  if (s.ownLagEvents === null) return s.lagEvents === null ? number(null) : `≤ ${number(s.lagEvents)}`
  return `${s.ownLagEstimated ? '~' : ''}${number(s.ownLagEvents)}`
}

/** The share's part of the log's bytes, in proportion to its events. @param {Row} s */
function ownBytes({ lagBytes, lagEvents, ownLagEvents }) {
  return lagBytes && lagEvents ? Math.round(lagBytes * (ownLagEvents ?? lagEvents) / lagEvents) : lagBytes
}

/** @param {import('../view.js').View} view */
export function subscriptions(view) {
  view.watch(view.card(''), async () => {
    const rows = rowsOf((await view.json('/subscriptions')).subscriptions)
    return [table(rows, 'The cluster keeps the position of no subscription.', [
      ['Name', s => make('b', {}, s.name, sharesText(s))], ['State', s => badge(s.stuck ? 'stuck' : s.held ? 'connected' : s.group ? 'unread' : 'idle')],
      ['Reader', s => (s.member ? `member ${s.member} (${s.holder})` : s.holder), 'whole'], ['Member’s name', s => s.memberName],
      ['Position', s => mono(s.position), 'whole'], ['Lag', s => seconds(s.ownLagSeconds ?? s.lagSeconds), 'number'],
      ['Events behind', eventsText, 'number'], ['Bytes behind', s => bytes(ownBytes(s)), 'number'],
      [zoned('Moved'), s => moment(s.movedTime), 'number'], ['Pattern', s => mono(s.pattern)], ['Will skip', s => mono(s.skips?.join(' '))]])]
  })
}
