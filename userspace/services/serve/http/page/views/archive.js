// archive.js - the tiers in which events are kept, the bucket, and the table for query engines.
import { bad, badge, facts, make, mono, show, tiles } from '../elements.js'
import { bytes, moment, number, seconds, zoned } from '../format.js'

/** @param {string} text */
const none = text => make('p', { class: 'empty' }, text)

/** The node's counts of packs are 0 until it has listed the bucket. @param {Archive} a */
function bucketFacts({ bucket: b, encrypts }) {
  if (!b) return none('This node archives to no bucket.')
  return facts([['Address', mono(b.url)], ['State', badge(!b.listed ? 'unread' : b.problem ? 'failing' : 'ok')], ['Problem', bad(b.problem)], ['Note', b.note],
    ['Encrypted', encrypts ? 'yes' : 'no'], ['Packs', number(b.listed ? b.packs : null)], ['Not verified yet', number(b.listed ? b.unverifiedPacks : null)],
    ['Events not archived yet', number(b.eventsAtRisk)], ['Events lost', Boolean(b.lostEvents) && bad(number(b.lostEvents))],
    [zoned('Newest event'), moment(b.newestTime)], ['Failed requests of this node', number(b.failures)]])
}

/** @param {Table} t */
function tableState(t) {
  if (t.rebuilding) return 'rebuilding'
  if (t.problem) return 'failing'
  if (t.version === undefined) return 'unread'
  return t.version === 0 ? 'not made yet' : t.behindEntries ? 'behind' : 'up to date'
}

/** @param {Table} t */
const tableFacts = t => facts([['Location', mono(t.location)], ['State', badge(tableState(t))], ['Problem', bad(t.problem)], ['Warning', bad(t.rounding)],
  ['Note', t.outdated], ['Note', t.oldVersions], ['Writer', t.writer > 0 ? `node ${t.writer}` : 'none'], ['Rows', number(t.rows)], ['Files', number(t.files)],
  ['Size', bytes(t.bytes)], ['Snapshots', number(t.snapshots)], ['Entries behind the log', number(t.behindEntries)],
  [zoned('Last commit'), moment(t.committedTime)], ['Failed commits of this node', number(t.failures)]])

/** @param {import('../view.js').View} view */
export function archive(view) {
  view.warnWhileStale()
  const tiers = view.card('', 'bare'), bucket = view.card('Bucket', 'half optional'), iceberg = view.card('Iceberg table', 'half optional')
  view.watch(tiers, async () => {
    /** @type {{ archive: Archive, table: Table | null }} */
    const { archive: a, table: t } = await view.json('/archive')
    show(bucket, bucketFacts(a))
    show(iceberg, t ? tableFacts(t) : none('This node writes no table.'))
    return [tiles([['In segments', bytes(a.segmentBytes)], ['In local packs', bytes(a.packBytes)], ['In the bucket', bytes(a.bucket?.listed ? a.bucket.bytes : null)],
      ['In the cache', bytes(a.cacheBytes)], ['Disk is full in', seconds(a.daysUntilFull && a.daysUntilFull * 86400)]])]
  }, 5000)
}
