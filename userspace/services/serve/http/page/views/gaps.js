// gaps.js - what is missing of tracked producers and of collectors' streams.
import { bad, link, note, table, tiles } from '../elements.js'
import { moment, number, seconds, zoned } from '../format.js'

/** @param {import('../view.js').View} view */
export function gaps(view) {
  const body = view.card('')
  view.watch(body, async () => {
    /** @type {{ totals: Record<string, number>, gaps: Gap[], more: boolean }} */
    const { totals, gaps: listed, more } = await view.json('/gaps', { limit: 200 })
    return [tiles([['Batches received', number(totals.received)], ['Recovered', number(totals.recovered)],
      ['Missing', totals.missing > 0 ? bad(number(totals.missing)) : '0'], ['Accepted as lost', number(totals.accepted)], ['Open gaps', number(totals.open)],
      ['Permanent among them', number(totals.permanentGaps)]]),
    table(listed, totals.received + totals.streams > 0 ? 'No gap is open.' : 'No tracked producer has sent a batch. The setting gaps.producers names them.', [
      ['Producer', g => g.producer], ['Run', g => (g.unit ? '–' : g.run), 'number'],
      ['First', g => (g.unit === 'ms' ? '–' : g.first), 'number'], ['Last', g => (g.unit === 'ms' ? '–' : g.last), 'number'],
      ['Missing', g => (g.unit === 'ms' ? seconds(g.batches / 1000) : number(g.batches)), 'number'],
      [zoned('From'), g => moment(g.from), 'number'], [zoned('To'), g => moment(g.to), 'number'],
      ['State', g => (g.permanent ? 'permanent' : g.state)],
      ['Events', g => link('of that time', 'events', { from: g.from, to: g.to }), 'number']]),
    more && note('"sluice gaps" lists all.')]
  })
}
