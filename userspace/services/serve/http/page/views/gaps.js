// gaps.js - whether a range is complete: a timeline for each source and each producer, and the gaps and withdrawals one by one.
// A producer's gap concerns the sources that its run writes, or all if the node does not know them.
import { bad, link, make, note, shape, show, table, tiles } from '../elements.js'
import { clock, count, dateOf, iso, later, moment, number, unix, zone, zoned } from '../format.js'
import { Metrics } from '../metrics.js'
import { similar } from '../names.js'
import { KINDS, amountOf, around, marks, ofGap, ofWithdrawal, place, reasonOf, stateMark, stateOf, withdrawalsNear } from '../periods.js'
import { Refusal } from '../requests.js'
import { RANGE, SOURCES } from '../view.js'

/** @typedef {import('../view.js').View} View */
/** @typedef {import('../periods.js').Period} Period */
/** `shared` has the gaps of other lanes that may lack this lane's events. */
/** @typedef {{ events?: number, covered?: Covered, tracked: { from: number, to: number }[], periods: Period[], shared: Period[] }} Lane */

const ROWS = 200
const DAY_S = 86400
const COUNT_TIMEOUT_S = 5
const UNKNOWN = '(unknown)'
/** No stream has this source, so the gaps that concern it concern every source. */
const ANY_SOURCE = '*'
/** @param {string} kind */
const lacksEvents = kind => KINDS.indexOf(kind) <= KINDS.indexOf('withdrawn')

/** The events of each source. The gaps are shown without them, too. @param {View} view @param {Query} query */
async function countSources(view, query) {
  try {
    /** @type {{ counts: { source: string, events: number }[], refusal?: string } & Remarks} */
    const answer = await view.json('/events', { ...query, 'group-by': 'source', 'as-sent': 'true', timeout: COUNT_TIMEOUT_S })
    return answer
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    return { counts: [], refusal: error.message }
  }
}

/** The state of each source, if the node can tell it soon. @param {View} view @param {Query} query @returns {Promise<Covered[]>} */
const coverSources = (view, query) => view.json('/coverage', { ...query, 'group-by': 'source', 'as-sent': 'true', timeout: COUNT_TIMEOUT_S })
  .then(answer => answer.coverage, error => { if (error instanceof Refusal) return []; throw error })

/**
 * Retention and prunes may have removed what was stored until `stored`. Those events have no timestamp after `stamped`.
 * @param {View} view @param {Map<number, number>} beginnings when the log's oldest event was stored, by the log's first index
 */
async function removal(view, beginnings) {
  /** @type {[Settings, string]} */
  const [{ settings }, metrics] = await Promise.all([view.json('/settings'), view.ask('/metrics').then(answer => answer.text())])
  /** @param {RegExp} keys */
  const values = keys => settings.filter(({ key }) => keys.test(key)).map(({ value }) => Number(value)).filter(value => value > 0)
  const first = new Metrics(metrics).sum('log_first_index')
  if (first > 1 && !beginnings.has(first)) {
    try {
      const [oldest] = (await view.json('/events', { order: 'log', limit: 1, timeout: COUNT_TIMEOUT_S })).events
      if (oldest) beginnings.set(first, unix(oldest.recordTime))
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
    }
  }
  const now = Date.now() / 1000, pruned = first > 1 ? beginnings.get(first) ?? now : -Infinity
  const stored = Math.max(pruned, ...values(/^retention\.days/).map(age => now - age * DAY_S))
  return { stored, stamped: stored + (values(/^skew\.future_ms$/)[0] ?? 0) / 1000 }
}

/** @param {number} from @param {number} to @returns {Period} */
const ofRemoval = (from, to) => ({ kind: 'removed', label: '', from, to, text: 'Retention or a prune may have removed these events' })

/** A stream's name begins with its source, which may have slashes itself. @param {string} stream @param {string[]} sources */
const sourceOfStream = (stream, sources) =>
  sources.filter(source => stream.startsWith(source + '/')).toSorted((a, b) => b.length - a.length)[0] ?? (stream.split(/[/*]/)[0] || UNKNOWN)

/** Such a run stands for streams that are not tracked. @param {Run} run */
const isMarker = run => /\*(untracked|displaced)$/.test(run.producer)

/** A stream of times also covers the time in which nothing happened. @param {Run} run */
const spanOf = run => (run.unit === 'ms' ? { from: Number(run.first) / 1000, to: Number(run.last) / 1000 } : { from: unix(run.from ?? ''), to: unix(run.to ?? '') })

/**
 * Without From, the range reaches back to the first gap, and over up to a day of what is tracked. A time in the first day of 1970 is
 * the node's way to say that it knows no beginning.
 * @param {Gaps} answer @param {Gap[]} listed @param {Run[]} runs
 */
function rangeOf({ from, to }, listed, runs) {
  const end = to ? unix(to) : Math.ceil(Math.max(Date.now() / 1000, from ? unix(from) : 0, ...listed.map(g => unix(g.to)))) + 1
  const begins = runs.map(run => spanOf(run).from).filter(time => time < end), recent = Math.max(end - DAY_S, begins.length > 0 ? Math.min(...begins) : 0)
  return [from ? unix(from) : Math.floor(Math.min(recent, ...listed.map(g => unix(g.from)).filter(time => time > DAY_S))), end]
}

/**
 * Draws a run, and marks the part that may be removed. A stream begins with a report, which comes later than its events.
 * @param {Lane} lane @param {Run} run @param {Awaited<ReturnType<typeof removal>>} removed @param {number[]} range
 */
function track(lane, run, { stored, stamped }, range) {
  const { from, to } = spanOf(run), isKept = !run.unit && unix(run.began) > stored
  lane.tracked.push({ from, to })
  if (!isKept && Math.max(from, range[0]) <= stamped) lane.periods.push(ofRemoval(from, Math.min(to, stamped)))
}

/** @param {View} view @param {Map<number, number>} beginnings for removal() */
async function load(view, beginnings) {
  const { symbol, producer } = view.query, source = view.sources, filter = { source, symbol, producer, ...view.range }
  /** @type {[Gaps, Gaps, Gaps & { runs: Run[] }, Gaps]} */
  const answers = await Promise.all([view.json('/gaps', { ...filter, show: 'open' }), view.json('/gaps', { ...filter, show: 'closed' }),
    view.json('/gaps', { ...filter, show: 'runs' }), view.json('/gaps', { ...filter, source: ANY_SOURCE })])
  const [open, closed, tracked, ofAnySource] = answers
  const listed = [...open.gaps, ...closed.gaps], range = rangeOf(open, listed, tracked.runs)
  const runs = tracked.runs.filter(run => !isMarker(run) && spanOf(run).to >= range[0] && spanOf(run).from < range[1])
  const counted = await countSources(view, { source, symbol, from: iso(range[0]), to: iso(range[1]) }), names = counted.counts.map(c => c.source)
  const removed = await removal(view, beginnings)
  /** @type {Map<string, Lane>[]} */
  const [sources, producers] = [new Map(), new Map()]
  /** @param {Map<string, Lane>} lanes */
  const lane = (lanes, name = UNKNOWN) => lanes.get(name) ?? /** @type {Lane} */ (lanes.set(name, { tracked: [], periods: [], shared: [] }).get(name))
  /** @param {Gap | Run} item */
  const sourceOf = item => (item.unit ? sourceOfStream(item.producer, names) : undefined)
  /** @param {Gap | Run} item */
  const laneOf = item => (item.unit ? lane(sources, sourceOf(item)) : lane(producers, item.producer))
  /** The chosen sources that it writes; none if they are unknown. @param {Gap | Run} item */
  const sourcesOf = item => (item.sources ?? [sourceOf(item) ?? []].flat()).filter(name => !source || source.includes(name))
  for (const g of listed) for (const { periods } of new Set([laneOf(g), ...sourcesOf(g).map(name => lane(sources, name))])) periods.push(ofGap(g))
  for (const run of runs.filter(one => sourcesOf(one).length > 0 || !(one.unit || one.sources))) {
    track(laneOf(run), run, removed, range)
    // A producer watches its sources only while it lives, however old its events are.
    for (const name of run.unit ? [] : sourcesOf(run)) lane(sources, name).tracked.push({ from: unix(run.began), to: unix(run.heard) })
  }
  // With a producer, the other producers' gaps are not listed, so nothing can be said about the sources.
  for (const { source: name, events } of counted.counts) if (!producer || sources.has(name)) lane(sources, name).events = events
  for (const row of await coverSources(view, { source, symbol, from: iso(range[0]), to: open.to, 'time-zone': zone }))
    if (row.source && (!producer || sources.has(row.source))) lane(sources, row.source).covered = row
  // Only the coverage knows which of a load's time is removed.
  for (const { covered, periods } of sources.values())
    if (covered?.reason === 'retention' && !periods.some(p => p.kind === 'removed')) periods.push(ofRemoval(unix(covered.begins ?? ''), unix(covered.ends ?? '')))
  const withdrawals = (await withdrawalsNear(view, { source, symbol }, range, counted.withdrawals ?? [])).filter(w => !producer || sources.has(w.source ?? UNKNOWN))
  for (const w of withdrawals) lane(sources, w.source).periods.push(ofWithdrawal(w))
  for (const [name, { shared }] of sources) shared.push(...ofAnySource.gaps.filter(g => !sourcesOf(g).includes(name)).map(ofGap))
  const more = answers.some(answer => answer.more), isBehind = answers.some(answer => answer.note)
  // The node has merged the gaps or withdrawals of several lanes.
  const isMerged = [sources.get(UNKNOWN), producers.get('*')].some(merged => merged?.periods.some(p => lacksEvents(p.kind)))
  return {
    totals: open.totals, listed, range, sources, producers, withdrawals, sourcesOf, refusal: counted.refusal, more, isBehind,
    unknown: counted.counts.length < (source?.length ?? 1) ? await similar(view, { source, symbol }) : [],
    isPartial: more || isBehind || isMerged || Boolean(counted.refusal)
  }
}

/** @param {Lane} lane @param {boolean} isPartial it may lack events that it does not show @param {boolean} isSource */
function verdict({ periods, shared, tracked, covered }, isPartial, isSource) {
  const lacking = KINDS.filter(lacksEvents).flatMap(kind => {
    const n = periods.filter(p => p.kind === kind).length
    return n > 0 ? count(n, kind === 'withdrawn' ? 'withdrawal' : kind + ' gap') : []
  })
  if (shared.length > 0) lacking.push('may lack events in ' + count(shared.length, 'gap'))
  if (covered) return make('span', {}, stateMark(covered.state), lacking.length > 0 ? bad(' ' + lacking.join(', ')) : reasonOf(covered))
  if (lacking.length > 0) return bad(lacking.join(', '))
  if (periods.some(p => p.kind === 'removed')) return 'events may have been removed'
  return isPartial || isSource || tracked.length === 0 ? 'not known' : make('span', { class: 'good' }, 'all batches arrived where tracked')
}

/** Links to whole days. @param {View} view @param {number} time in the day that is shown */
function days(view, time) {
  /** @param {string} text @param {number} from @param {number} step in days */
  const day = (text, from, step) => link(text, 'gaps', view.with({ from: later(dateOf(from), step), to: later(dateOf(from), step + 1), 'time-zone': zone }))
  return make('div', { class: 'buttons' }, day('Previous day', time, -1), day('Today', Date.now() / 1000, 0), day('Next day', time, 1),
    link('Calendar', 'coverage', { source: view.sources, symbol: view.query.symbol }))
}

/** @param {View} view @param {Awaited<ReturnType<typeof load>>} found */
function timelines(view, { sources, producers, range, refusal, more, isBehind, isPartial, unknown }) {
  const ticks = [0, 1, 2, 3, 4].map(i => clock(range[0] + i * (range[1] - range[0]) / 4))
  const legend = ['tracked', ...KINDS].map(kind => make('span', { class: 'key ' + kind }, kind))
  /** @param {Map<string, Lane>} lanes @param {string} prefix of their names */
  const draw = (lanes, prefix) => [...lanes].toSorted(([a], [b]) => a.localeCompare(b)).map(([name, lane]) => make('div', { class: 'lane' },
    make('div', {}, prefix, make('b', {}, name), lane.events !== undefined && ' ', lane.events !== undefined &&
      link(count(lane.events, 'event'), 'events', { source: name, symbol: view.query.symbol, ...view.range }), note(verdict(lane, isPartial, lanes === sources))),
    shape('svg', { class: 'timeline' }, ...lane.tracked.map(span => shape('rect', { ...place(span, range).box, class: 'tracked' })),
      ...marks([...lane.periods, ...lane.shared], range))))
  return [make('div', { class: 'tools' }, make('p', { class: 'note keys' }, ...legend), days(view, view.query.from ? range[0] : range[1] - 1)),
    unknown.length > 0 && note(...unknown),
    isBehind && note(bad('This node may be behind its cluster, and so may not know all gaps. Open the console of another node.')),
    refusal && note(bad(`Withdrawals and untracked sources are left out: ${refusal}`)),
    more && note(bad('There is more than can be shown. Choose a source, a symbol or a shorter range.')),
    sources.size + producers.size === 0 ? !isPartial && make('p', { class: 'empty' }, 'Nothing was found in this range.') : make('div', { class: 'lanes' },
      ...draw(sources, ''), ...draw(producers, 'producer '),
      make('div', { class: 'lane' }, note(zoned('Time')),
        make('div', { class: 'ticks' }, ...ticks.map(tick => make('span', {}, tick.slice(11, 19), make('br'), tick.slice(0, 10)))))),
    !view.query.from && note(`Sources without events since ${moment(iso(range[0]))} are left out. Enter From to see them.`),
    [...sources.values()].some(lane => lane.shared.length > 0) && note('A gap whose sources are not known is drawn at every source.')]
}

/** @param {View} view @param {Awaited<ReturnType<typeof load>>} found */
function lists(view, { listed, withdrawals, sources, producers, sourcesOf, isBehind }) {
  const sorted = listed.toSorted((a, b) => KINDS.indexOf(stateOf(a)) - KINDS.indexOf(stateOf(b)) || unix(b.to) - unix(a.to))
  /** @param {Gap | Withdrawal} period @param {string[]} names of its sources */
  const events = (period, names) => link('of that time', 'events', { symbol: view.query.symbol, source: names.filter(name => name !== UNKNOWN), ...around(period) })
  const isTracked = [...sources.values(), ...(view.sources ? [] : producers.values())].some(lane => lane.tracked.length > 0 || lane.covered?.state === 'complete')
  const none = isTracked ? 'No gap was found where this range is tracked.' : 'Nothing of this choice is tracked, so a gap would not be noticed.'
  return [table(sorted.slice(0, ROWS), isBehind ? '' : none, [
    ['Source', g => sourcesOf(g).join(', ') || 'any'], ['Producer or stream', g => g.producer], ['Run', g => (g.unit ? '–' : g.run), 'number'],
    ['First', g => (g.unit === 'ms' ? '–' : g.first), 'number'], ['Last', g => (g.unit === 'ms' ? '–' : g.last), 'number'], ['Missing', amountOf, 'number'],
    [zoned('From'), g => moment(g.from), 'number'], ['To', g => moment(g.to), 'number'],
    ['State', g => make('span', { class: 'key ' + stateOf(g) }, stateOf(g), g.acceptedBy && ' by ' + g.acceptedBy)],
    ['Events', g => events(g, sourcesOf(g)), 'number']]),
  sorted.length > ROWS && note(`These are ${ROWS} of ${number(sorted.length)}. "sluice gaps" lists all.`),
  table(withdrawals, '', [['Source', w => w.source ?? 'several'], ['Withdrawal', w => w.number ?? 'several', 'number'], ['Not replaced', w => count(w.events, 'event'), 'number'],
    [zoned('From'), w => moment(w.from), 'number'], ['To', w => moment(w.to), 'number'], ['Events', w => events(w, [w.source ?? UNKNOWN]), 'number']])]
}

/** @param {View} view */
export function gaps(view) {
  view.form([SOURCES, { name: 'symbol', label: 'Symbol' }, { name: 'producer', label: 'Producer or stream' }, ...RANGE])
  const beginnings = new Map(), top = view.card('Sources and producers'), body = view.card('Gaps and withdrawals', 'optional'), sums = view.card('Since the log began', 'optional')
  view.watch(top, async () => {
    const found = await load(view, beginnings), { totals } = found
    show(body, ...lists(view, found))
    show(sums, !found.isBehind && tiles([['Batches received', number(totals.received)], ['Recovered', number(totals.recovered)],
      ['Missing', totals.missing > 0 ? bad(number(totals.missing)) : '0'], ['Accepted as lost', number(totals.accepted)], ['Open gaps', number(totals.open)],
      ['Permanent among them', number(totals.permanentGaps)]]))
    return timelines(view, found)
  })
}
