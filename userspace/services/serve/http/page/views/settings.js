// settings.js - the settings in force, and their last changes.
import { caution, mono, show, table } from '../elements.js'
import { iso, moment, zoned } from '../format.js'

/** @param {import('../view.js').View} view */
export function settings(view) {
  const { find = '', all } = view.query
  view.form([{ name: 'find', label: 'Name contains' }, { name: 'all', label: 'Also those at their defaults', kind: 'check' }])
  const body = view.card('In force'), history = view.card('Last changes', 'optional')
  view.watch(body, async () => {
    /** @type {Settings} */
    const answer = await view.json('/settings')
    show(history, table(answer.changes.filter(s => s.key.includes(find)).toReversed(), 'No such setting was changed yet.', [
      [zoned('Time'), s => moment(iso(s.timeMs / 1000)), 'whole'], ['Setting', s => mono(s.key)], ['Value', s => s.value || '(default)'], ['By', s => s.by]]))
    return [caution(answer.note), table(answer.settings.filter(s => (all || find || !s.default) && s.key.includes(find)), find ? 'No setting has this text.' : 'All settings have their defaults.', [
      ['Setting', s => mono(s.key)], ['Value', s => s.value]])]
  })
}
