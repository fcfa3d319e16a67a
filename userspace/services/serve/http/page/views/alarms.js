// alarms.js - each alarm with its state and the figure that it watches.
import { badge, link, make, note, table } from '../elements.js'
import { moment, zoned } from '../format.js'

/** @param {import('../view.js').View} view */
export function alarms(view) {
  view.watch(view.card(''), async () => {
    /** @type {{ alarms: Rule[], note: string }} */
    const answer = await view.json('/alarms')
    return [answer.note && note(answer.note), table(answer.alarms, 'There are no alarms. "sluice rule set NAME --alarm" makes one.', [
      ['Name', r => link(make('b', {}, r.name), 'rules', { name: r.name })], ['State', r => badge(r.enabled ? r.alarm?.state ?? r.state : r.state)],
      [zoned('Time'), r => moment(r.alarm?.time), 'whole'], ['Condition', r => r.alarm?.summary, 'text'], ['Target', r => r.target], ['Last error', r => r.error, 'text']])]
  })
}
