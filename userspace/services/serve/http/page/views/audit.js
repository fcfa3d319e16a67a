// audit.js - who did what, from where and with which result; and the newest signed checkpoint.
import { badge, code, facts, link, make, mono, note, table } from '../elements.js'
import { moment, number, zoned } from '../format.js'
import { Refusal } from '../requests.js'
import { RANGE } from '../view.js'

/** A signed note has its text, an empty line, and a line for each signature. @param {string} signed */
function checkpoint(signed) {
  const [, size, root] = signed.split('\n')
  const signers = [...signed.matchAll(/^— (\S+) /gm)].map(([, name]) => name)
  return [facts([['Events', number(Number(size))], ['Root hash', mono(root)], ['Signatures of', signers.join(', ')]]),
    make('details', {}, make('summary', {}, 'The signed note'), code(signed)), note('This page does not check the signatures. "sluice audit verify" does.')]
}

/** @param {import('../view.js').View} view */
export function audit(view) {
  const { actor, action, result, cursor } = view.query, filter = { actor, action, result, ...view.range }
  view.watch(view.card('Newest checkpoint'), () => view.ask('/checkpoint').then(async answer => checkpoint(await answer.text()), error => {
    if (error instanceof Refusal && error.status === 404) return [note(error.message)]
    throw error
  }), 10000)
  view.form([{ name: 'actor', label: 'Actor' }, { name: 'action', label: 'Action begins with', hint: 'config' },
    { name: 'result', label: 'Result', choices: ['all', 'ok', 'refused', 'failed', 'started'] }, ...RANGE])
  view.watch(view.card(''), async () => {
    /** @type {{ entries: AuditEntry[], next: string | null, warning?: string }} */
    const { entries, next, warning } = await view.json('/audit', { actor, action, result, ...await view.bounds(), cursor, limit: 100 })
    const notes = warning ? [note(`Warning: ${warning}.`)] : []
    return [...notes, table(entries, next ? 'This part of the trail has no such entry. Older parts may have.' : 'The trail has no such entry.', [
      [zoned('Time'), e => moment(e.time), 'whole'], ['Actor', e => e.actor && link(e.actor, 'audit', { ...filter, actor: e.actor })], ['From', e => e.from],
      ['Node', e => e.node || '', 'number'], ['Action', e => e.action, 'whole'], ['Result', e => make('span', {}, badge(e.result), e.count > 1 && ` ${number(e.count)} times`)],
      ['Detail', e => (e.detail || e.message) && make('div', {}, mono(e.detail), e.message && make('div', { class: 'note' }, e.message)), 'text']]),
    make('div', { class: 'buttons' }, cursor && link('Newest', 'audit', filter), next && link('Older', 'audit', { ...filter, cursor: next }))]
  }, 5000)
}
