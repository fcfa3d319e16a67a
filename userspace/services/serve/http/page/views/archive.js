// archive.js - the tiers in which events are kept, the bucket, and the table for query engines.
import { bad, facts, make, mono, show, tiles } from '../elements.js'
import { bytes, moment, number, seconds, zoned } from '../format.js'

/** @param {string} text */
const none = text => make('p', { class: 'empty' }, text)

/** @param {import('../view.js').View} view */
export function archive(view) {
  const tiers = view.card('', 'bare'), bucket = view.card('Bucket', 'half optional'), iceberg = view.card('Iceberg table', 'half optional')
  view.watch(tiers, async () => {
    /** @type {{ archive: Archive | null, table: Table | null }} */
    const { archive: a, table: t } = await view.json('/archive'), b = a?.bucket
    show(bucket, b ? facts([['Address', mono(b.url)], ['Problem', bad(b.problem)], ['Note', b.note], ['Encrypted', a.encrypts ? 'yes' : 'no'],
      ['Packs', number(b.packs)], ['Not verified yet', number(b.unverifiedPacks)], ['Events not archived yet', number(b.eventsAtRisk)],
      [zoned('Newest event'), moment(b.newestTime)], ['Failed requests', number(b.failures)]]) : none('This node archives to no bucket.'))
    show(iceberg, t ? facts([['Location', mono(t.location)], ['Problem', bad(t.problem)], ['State', t.rebuilding && 'rebuilding'], ['Rows', number(t.rows)],
      ['Files', number(t.files)], ['Size', bytes(t.bytes)], ['Snapshots', number(t.snapshots)], ['Entries behind the log', number(t.behindEntries)],
      [zoned('Last commit'), moment(t.committedTime)], ['Failed commits', number(t.failures)]]) : none('This node writes no table.'))
    return [a && tiles([['In segments', bytes(a.segmentBytes)], ['In local packs', bytes(a.packBytes)], ['In the bucket', bytes(b?.bytes)],
      ['In the cache', bytes(a.cacheBytes)], ['Disk is full in', seconds(a.daysUntilFull && a.daysUntilFull * 86400)]])]
  }, 5000)
}
