// dead_letters.js - the events that rules have given up, the oldest first.
import { badge, caution, commands, link, make, table, why } from '../elements.js'
import { kindOf, moment, quoted, zoned } from '../format.js'

/** @param {import('../view.js').View} view */
export function deadLetters(view) {
  const { rule, cursor } = view.query, which = rule ? '--rule ' + quoted(rule) : '--all'
  view.form([{ name: 'rule', label: 'Rule' }])
  view.watch(view.card(''), async () => {
    /** @type {{ deadLetters: Execution[], next: string | null, note: string }} */
    const answer = await view.json('/deadletters', { rule, cursor, limit: 50 })
    return [caution(answer.note), table(answer.deadLetters, 'There are no dead letters.', [
      [zoned('Given up'), x => link(moment(x.endedTime) || 'steps', 'execution', { id: x.ingestionId, rule: x.rule }), 'whole'],
      ['Rule', x => make('span', {}, link(x.rule, 'rules', { name: x.rule }), x.redriving && ' ', x.redriving && badge('redriving'))],
      ['Event', x => x.event && `${kindOf(x.event)} ${x.event.symbol ?? ''}`], ['Attempts', x => x.attempts, 'number'],
      ['Error', x => x.error, 'text'], ['Why', x => why(x.ingestionId), 'number']]),
    make('div', { class: 'buttons' }, cursor && link('Oldest', 'deadletters', { rule }), answer.next && link('Newer', 'deadletters', { rule, cursor: answer.next })),
    answer.deadLetters.length > 0 && commands([['Send them again, once the cause is mended', 'sluice deadletter redrive ' + which], ['Give them up for good', 'sluice deadletter drop ' + which]])]
  }, 5000)
}
