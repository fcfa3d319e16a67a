// periods.js - where the record is incomplete: gaps and withdrawals, as sentences and as marks on an axis of time.
import { bad, link, make, shape, url } from './elements.js'
import { between, count, iso, moment, seconds, unix } from './format.js'
import { Refusal } from './requests.js'

/** The kind is a class of the style sheet, and the query finds the period in the view of gaps. */
/** @typedef {{ kind: string, label: string, from: number, to: number, text: string, query?: Query }} Period */

/** The kinds of periods, the worst first. */
export const KINDS = ['open', 'permanent', 'accepted', 'withdrawn', 'removed', 'filled', 'dismissed']
/** The states of coverage, the worst first, with the signs that tell them apart without colours. @type {Record<string, string>} */
export const STATES = { removed: '×', gaps: '!', unknown: '?', loaded: '↓', complete: '✓', closed: '–' }
const LABEL_ROOM = 9 // in hundredths of the axis
const WIDTH_MIN = 0.05 // of a moment, which would be invisible
const NEARBY_S = 86400

/** @param {string} state of coverage */
export const stateMark = state => make('span', { class: 'state state-' + state }, `${STATES[state]} ${state}`)

/** @param {Covered} row */
export const reasonOf = ({ reason }) => (reason ? ` (${reason.replace('-', ' ')})` : '')

/** @param {Gap} g */
export const stateOf = g => (g.permanent ? 'permanent' : g.state === 'recovered' ? 'filled' : g.state)

/** @param {Gap} g */
export const amountOf = g => (g.unit === 'ms' ? seconds(g.batches / 1000) : g.unit ? count(g.batches, 'number') : count(g.batches, 'batch', 'batches'))

/** The range that has the events at both ends of a period. @param {{ from: string, to: string }} period */
export const around = ({ from, to }) => between(unix(from), Math.floor(unix(to)) + 1)

/** @param {Gap} g @returns {Period} */
export const ofGap = g => ({
  kind: stateOf(g), label: 'gap', from: unix(g.from), to: unix(g.to), query: { producer: g.producer, ...around(g) },
  text: `Gap of ${g.producer}, ${stateOf(g)}: ${amountOf(g)} from ${moment(g.from)} to ${moment(g.to)}`
})

/** @param {Withdrawal} w @returns {Period} */
export const ofWithdrawal = w => ({
  kind: 'withdrawn', label: 'withdrawn', from: unix(w.from), to: unix(w.to), query: { source: w.source, ...around(w) },
  text: `Withdrawn and not replaced: ${count(w.events, 'event')} from ${moment(w.from)} to ${moment(w.to)}`
})

/**
 * An answer has only the part of a withdrawal from its first to its last event in the range. Its mark would shrink with each zoom,
 * and vanish between two events. So this takes the periods from a wider range, as far as that can be read.
 * @param {import('./view.js').View} view @param {Query} filter @param {(number | undefined)[]} bounds @param {Withdrawal[]} inside
 */
export async function withdrawalsNear(view, { symbol, source, type }, [first, last], inside) {
  const wider = { from: first && first > NEARBY_S ? iso(first - NEARBY_S) : '', to: last && iso(last + NEARBY_S) }
  /** @type {Remarks} */
  const { withdrawals = [] } = !first && !last ? {} : await view.json('/events', { symbol, source, type, ...wider, limit: 1, timeout: 5, 'as-sent': 'true', 'allow-stale': 'true' })
    .catch(error => { if (error instanceof Refusal) return {}; throw error })
  const near = withdrawals.filter(w => w.number && isDuring(ofWithdrawal(w), [first ?? 0, last ?? Infinity]))
  return [...near, ...inside.filter(w => !near.some(other => other.number === w.number))]
}

/** What an answer lacks, with a link to it. @param {{ gaps?: number, withdrawn?: number }} answer @param {Query} filter of its query */
export function lacksOf({ gaps, withdrawn }, { symbol, source, from, to, 'time-zone': zone }) {
  /** @param {string} text */
  const listed = text => link(text, 'gaps', { symbol, source, from, to, 'time-zone': zone })
  return [gaps ? bad(make('span', {}, ` Events may be missing: ${from || to ? 'this time' : 'the log'} has `, listed(count(gaps, 'gap')), '.')) : '',
    withdrawn ? bad(make('span', {}, ' It lacks ', listed(count(withdrawn, 'withdrawn event')), '.')) : '']
}

/** Where a period lies in a range, in hundredths. @param {{ from: number, to: number }} period @param {number[]} range */
export function place({ from, to }, [first, last]) {
  const [left, right] = [from, to].map(time => 100 * Math.min(1, Math.max(0, (time - first) / (last - first))))
  return { left, box: { x: left + '%', width: Math.max(WIDTH_MIN, right - left) + '%', height: '100%' } }
}

/** @param {Period} period @param {number[]} range */
export const isDuring = ({ from, to }, [first, last]) => to >= first && from < last

/**
 * A mark for each period of the range, the worst on top. It has its label if no other period is in the way.
 * @param {Period[]} periods @param {number[]} range
 */
export function marks(periods, range) {
  const shown = periods.filter(p => isDuring(p, range)).toSorted((a, b) => a.from - b.from)
  return [...shown.entries()].toSorted(([, a], [, b]) => KINDS.indexOf(b.kind) - KINDS.indexOf(a.kind)).map(([i, period]) => {
    const { left, box } = place(period, range), next = shown[i + 1] ? place(shown[i + 1], range).left : 100
    return shape('a', { class: 'mark ' + period.kind, href: period.query && url('#/gaps', period.query) }, shape('title', {}, period.text),
      shape('rect', { ...box, class: 'band' }), shape('rect', { ...box, class: 'tab', height: 8 }),
      next - left > LABEL_ROOM && shape('text', { x: box.x, y: 21, dx: 4 }, period.label))
  })
}
