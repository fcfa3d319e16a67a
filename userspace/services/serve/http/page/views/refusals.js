// refusals.js - who was refused and why: the counts, and a sample with the first bytes.
import { bad, link, make, mono, note, table } from '../elements.js'
import { bytes, moment, number, zoned } from '../format.js'

/** @param {Sender} r */
const sender = r => `${r.identity ? r.identity + ' at ' : ''}${r.address} over ${r.transport}`

/** @param {Sender} r */
const fault = r => (r.member || r.message) && make('span', {}, r.member && make('span', { class: 'mono' }, r.member, r.message && ': '), r.message)

/** @param {import('../view.js').View} view */
export function refusals(view) {
  const { reason, address, source } = view.query
  view.form([{ name: 'reason', label: 'Reason', hint: 'bad_json' }, { name: 'address', label: 'Address' }, { name: 'source', label: 'Source' }])
  view.watch(view.card('Counts of this node'), async () => {
    /** @type {Refusal[]} */
    const rows = (await view.json('/refusals')).refusals
    return [table(rows.filter(r => (!reason || r.reason === reason) && (!address || r.address === address) && (!source || r.source === source)), 'This node has counted no such refusal.', [
      [zoned('Last'), r => moment(r.last), 'whole'], ['Reason', r => link(r.reason, 'refusals', { reason: r.reason }), 'whole'], ['Sender', sender], ['Source', r => r.source],
      ['Count', r => number(r.count), 'number'], ['Fault', fault, 'text']])]
  })
  view.watch(view.card('Recent refusals'), async () => {
    /** @type {{ refused: Refused[], bytesHidden: boolean, silent: number[], more: boolean }} */
    const { refused, bytesHidden, silent, more } = await view.json('/refused', { reason, address, source, limit: 100 })
    return [bytesHidden && note('Your role may not see the refused bytes.'), silent.length > 0 && note(bad(`These nodes do not answer: ${silent.join(', ')}.`)),
      table(refused, 'No node remembers such a refusal.', [
      [zoned('Time'), r => moment(r.time), 'whole'], ['Node', r => r.node, 'number'], ['Reason', r => r.reason, 'whole'], ['Sender', sender],
      ['Why', r => r.source && r.id && link(`${r.source}/${r.id}`, 'why', { source: r.source, id: r.id })], ['Size', r => r.size > 0 && bytes(r.size), 'number'],
      ['Fault', r => make('div', {}, fault(r), r.bytes && make('div', { class: 'note' }, mono(r.bytes))), 'text']]),
    more && note('There are older ones. "sluice refused" lists them.')]
  })
}
