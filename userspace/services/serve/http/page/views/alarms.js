// alarms.js - each alarm with its state and the figure that it watches.
import { badge, caution, link, make, table } from '../elements.js'
import { moment, zoned } from '../format.js'

/** An alarm whose target fails can tell nobody, so that is shown, too. @param {Rule} r */
const states = r => make('span', {}, r.enabled && r.alarm && r.alarm.state !== r.state && badge(r.alarm.state), ' ', badge(r.state))

/** @param {import('../view.js').View} view */
export function alarms(view) {
  view.watch(view.card(''), async () => {
    /** @type {{ alarms: Rule[], note: string }} */
    const answer = await view.json('/alarms')
    return [caution(answer.note), table(answer.alarms, 'There are no alarms. "sluice rule set NAME --alarm" makes one.', [
      ['Name', r => link(make('b', {}, r.name), 'rules', { name: r.name })], ['State', states],
      [zoned('Time'), r => moment(r.alarm?.time), 'whole'], ['Condition', r => r.alarm?.summary, 'text'], ['Target', r => r.target], ['Last error', r => r.error, 'text']])]
  })
}
