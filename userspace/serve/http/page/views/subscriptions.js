// subscriptions.js - the named subscriptions, and how far each one lags.
import { badge, make, mono, table } from '../elements.js'
import { bytes, moment, number, seconds } from '../format.js'

/** @param {import('../view.js').View} view */
export function subscriptions(view) {
  view.watch(view.card(''), async () => {
    /** @type {Subscription[]} */
    const rows = (await view.json('/subscriptions')).subscriptions
    return [table(rows, 'The cluster keeps the position of no subscription.', [
      ['Name', s => make('b', {}, s.name, (s.shares ?? 0) > 1 && ` (share ${s.share} of ${s.shares})`)], ['State', s => badge(s.held ? 'connected' : 'idle')],
      ['Reader', s => s.holder, 'whole'], ['Position', s => mono(s.position), 'whole'], ['Lag', s => seconds(s.lagSeconds), 'number'],
      ['Events behind', s => number(s.lagEvents), 'number'], ['Bytes behind', s => bytes(s.lagBytes), 'number'],
      ['Moved (UTC)', s => moment(s.movedTime), 'number'], ['Pattern', s => mono(s.pattern)]])]
  })
}
