// subscriptions.js - the named subscriptions, and how far each one lags.
import { badge, make, mono, table } from '../elements.js'
import { bytes, moment, number, seconds } from '../format.js'

/** @typedef {Subscription & { numbers: number[] }} Row */

/** Joins the shares of a group that have the same reader and position, and so the same lag. @param {Subscription[]} shares */
function rowsOf(shares) {
  /** @type {Map<string, Row>} */
  const rows = new Map()
  for (const s of shares) {
    const key = JSON.stringify(s.group ? [s.name, s.member, s.holder, s.position] : [s.name, s.share])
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

/** @param {import('../view.js').View} view */
export function subscriptions(view) {
  view.watch(view.card(''), async () => {
    const rows = rowsOf((await view.json('/subscriptions')).subscriptions)
    return [table(rows, 'The cluster keeps the position of no subscription.', [
      ['Name', s => make('b', {}, s.name, sharesText(s))], ['State', s => badge(s.held ? 'connected' : s.group ? 'unread' : 'idle')],
      ['Reader', s => (s.member ? `member ${s.member} (${s.holder})` : s.holder), 'whole'],
      ['Position', s => mono(s.position), 'whole'], ['Lag', s => seconds(s.lagSeconds), 'number'],
      ['Events behind', s => number(s.lagEvents), 'number'], ['Bytes behind', s => bytes(s.lagBytes), 'number'],
      ['Moved (UTC)', s => moment(s.movedTime), 'number'], ['Pattern', s => mono(s.pattern)]])]
  })
}
