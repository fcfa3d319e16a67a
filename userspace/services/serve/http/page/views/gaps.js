// gaps.js - whether a range is complete: a timeline for each source, and its gaps and withdrawals one by one.
import { bad, link, make, note, shape, show, table, tiles } from '../elements.js'
import { clock, count, iso, moment, number, unix, zone, zoned } from '../format.js'
import { amountOf, around, marks, ofGap, ofWithdrawal, place, stateOf } from '../periods.js'
import { Refusal } from '../requests.js'
import { RANGE } from '../view.js'

/** @typedef {import('../view.js').View} View */
/** @typedef {{ events?: number, tracked: { from: number, to: number }[], periods: import('../periods.js').Period[] }} Lane */

const ROWS = 200
const DAY_S = 86400
const COUNT_TIMEOUT_S = 5
const UNKNOWN = '(unknown)'
/** The kinds of periods, the worst first. The first four lack events. */
const KINDS = ['open', 'permanent', 'accepted', 'withdrawn', 'filled', 'dismissed']
/** @param {string} kind */
const lacksEvents = kind => KINDS.indexOf(kind) < 4

/** The events of each source. The gaps are shown without them, too. @param {View} view @param {Query} query */
async function countSources(view, query) {
  try {
    /** @type {{ counts: { source: string, events: number }[], refusal?: string } & Remarks} */
    const answer = await view.json('/events', { ...query, 'group-by': 'source', timeout: COUNT_TIMEOUT_S })
    return answer
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    return { counts: [], refusal: error.message }
  }
}

/** The sources that have an event in this nanosecond. @param {View} view @param {string} [time] with nine decimals */
async function sourcesAt(view, time) {
  if (!time) return []
  const next = Number(time.slice(20, 29)) + 1
  const to = iso(unix(time.slice(0, 19) + 'Z') + Math.floor(next / 1e9)).slice(0, 20) + String(next % 1e9).padStart(9, '0') + 'Z'
  return (await countSources(view, { from: time, to, 'as-sent': 'true' })).counts.map(({ source }) => source)
}

/** The node keeps no sources for a producer, but both ends of a gap or a run are times of its events. @param {View} view @param {Gap | Run} item */
async function sourcesOfProducer(view, { from, to }) {
  const before = await sourcesAt(view, from), after = await sourcesAt(view, to), both = before.filter(source => after.includes(source))
  return [both, [...new Set([...before, ...after])]].find(sources => sources.length > 0) ?? [UNKNOWN]
}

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

/** @param {View} view @param {Map<string, string[]>} producers their sources, as far as they were looked up */
async function load(view, producers) {
  const { source, symbol, producer } = view.query, filter = { source, symbol, producer, ...view.range }
  /** @type {[Gaps, Gaps, Gaps & { runs: Run[] }]} */
  const [open, closed, tracked] = await Promise.all([view.json('/gaps', { ...filter, show: 'open' }), view.json('/gaps', { ...filter, show: 'closed' }),
    view.json('/gaps', { ...filter, show: 'runs' })])
  const listed = [...open.gaps, ...closed.gaps], range = rangeOf(open, listed, tracked.runs)
  const runs = tracked.runs.filter(run => !isMarker(run) && spanOf(run).to >= range[0] && spanOf(run).from < range[1])
  const counted = await countSources(view, { source, symbol, from: iso(range[0]), to: iso(range[1]) }), names = counted.counts.map(c => c.source)
  for (const item of [...listed, ...runs])
    if (!item.unit && !producers.has(item.producer)) producers.set(item.producer, await sourcesOfProducer(view, item))
  /** @param {Gap | Run} item */
  const sourcesOf = item => (item.unit ? [sourceOfStream(item.producer, names)] : producers.get(item.producer) ?? [])
  /** @type {Map<string, Lane>} */
  const lanes = new Map()
  const lane = (name = UNKNOWN) => lanes.get(name) ?? /** @type {Lane} */ (lanes.set(name, { tracked: [], periods: [] }).get(name))
  for (const g of listed) for (const name of sourcesOf(g)) lane(name).periods.push(ofGap(g))
  for (const run of runs) for (const name of sourcesOf(run)) if (!source || name === source || lanes.has(name)) lane(name).tracked.push(spanOf(run))
  // With a producer, the other producers' gaps are not listed, so nothing can be said about their sources.
  for (const { source: name, events } of counted.counts) if (!producer || lanes.has(name)) lane(name).events = events
  const withdrawals = (counted.withdrawals ?? []).filter(w => !producer || lanes.has(w.source ?? UNKNOWN))
  for (const w of withdrawals) lane(w.source).periods.push(ofWithdrawal(w))
  return { totals: open.totals, listed, range, lanes, withdrawals, sourcesOf, refusal: counted.refusal, more: open.more || closed.more || tracked.more }
}

/** @param {Lane} lane @param {boolean} isPartial the source may lack events that its lane does not show */
function verdict({ periods, tracked }, isPartial) {
  const lacking = KINDS.filter(lacksEvents).flatMap(kind => {
    const n = periods.filter(p => p.kind === kind).length
    return n > 0 ? count(n, kind === 'withdrawn' ? 'withdrawal' : kind + ' gap') : []
  })
  if (lacking.length > 0) return bad(lacking.join(', '))
  return isPartial ? 'not known' : tracked.length > 0 ? make('span', { class: 'good' }, 'complete where tracked') : 'not tracked'
}

/** Links to whole days. @param {View} view @param {number} time in the day that is shown */
function days(view, time) {
  /** @param {number} from @param {number} later by so many days */
  const date = (from, later) => iso(unix(clock(from).slice(0, 10)) + later * DAY_S).slice(0, 10)
  /** @param {string} text @param {number} from @param {number} later */
  const day = (text, from, later) => link(text, 'gaps', { ...view.query, from: date(from, later), to: date(from, later + 1), 'time-zone': zone })
  return make('div', { class: 'buttons' }, day('Previous day', time, -1), day('Today', Date.now() / 1000, 0), day('Next day', time, 1))
}

/** @param {View} view @param {Awaited<ReturnType<typeof load>>} found */
function timelines(view, { lanes, range, listed, refusal, more }) {
  const ticks = [0, 1, 2, 3, 4].map(i => clock(range[0] + i * (range[1] - range[0]) / 4))
  const isPartial = more || Boolean(refusal) || Boolean(lanes.get(UNKNOWN)?.periods.some(p => lacksEvents(p.kind)))
  const legend = ['tracked', ...KINDS].map(kind => make('span', { class: 'key ' + kind }, kind))
  return [make('div', { class: 'tools' }, make('p', { class: 'note keys' }, ...legend), days(view, view.query.from ? range[0] : range[1] - 1)),
    refusal && note(bad(`Withdrawals and untracked sources are left out: ${refusal}`)),
    more && note(bad('There is more than can be shown. Choose a source, a symbol or a shorter range.')),
    lanes.size === 0 ? make('p', { class: 'empty' }, 'This range has no events.') : make('div', { class: 'lanes' },
      ...[...lanes].toSorted(([a], [b]) => a.localeCompare(b)).map(([name, lane]) => make('div', { class: 'lane' },
        make('div', {}, make('b', {}, name), lane.events !== undefined && ' ', lane.events !== undefined &&
          link(count(lane.events, 'event'), 'events', { source: name, symbol: view.query.symbol, ...view.range }), note(verdict(lane, isPartial))),
        shape('svg', { class: 'timeline' }, ...lane.tracked.map(span => shape('rect', { ...place(span, range).box, class: 'tracked' })), ...marks(lane.periods, range)))),
      make('div', { class: 'lane' }, note(zoned('Time')),
        make('div', { class: 'ticks' }, ...ticks.map(tick => make('span', {}, tick.slice(11, 19), make('br'), tick.slice(0, 10)))))),
    listed.some(g => !g.unit && lacksEvents(stateOf(g))) &&
      note("A producer's gap is drawn at the source of the events beside it. A batch may have any source, so queries of all sources warn of it.")]
}

/** @param {View} view @param {Awaited<ReturnType<typeof load>>} found */
function lists(view, { listed, withdrawals, totals, sourcesOf }) {
  const sorted = listed.toSorted((a, b) => KINDS.indexOf(stateOf(a)) - KINDS.indexOf(stateOf(b)) || unix(b.to) - unix(a.to))
  /** @param {Gap | Withdrawal} period @param {string} [source] */
  const events = (period, source) => link('of that time', 'events', { symbol: view.query.symbol, source: source === UNKNOWN ? '' : source, ...around(period) })
  return [table(sorted.slice(0, ROWS), totals.received + totals.streams > 0 ? 'This range has no gap.' : 'No tracked producer has sent a batch. The setting gaps.producers names them.', [
    ['Source', g => sourcesOf(g).join(', ')], ['Producer or stream', g => g.producer], ['Run', g => (g.unit ? '–' : g.run), 'number'],
    ['First', g => (g.unit === 'ms' ? '–' : g.first), 'number'], ['Last', g => (g.unit === 'ms' ? '–' : g.last), 'number'], ['Missing', amountOf, 'number'],
    [zoned('From'), g => moment(g.from), 'number'], ['To', g => moment(g.to), 'number'],
    ['State', g => make('span', { class: 'key ' + stateOf(g) }, stateOf(g), g.acceptedBy && ' by ' + g.acceptedBy)],
    ['Events', g => events(g, sourcesOf(g).length === 1 ? sourcesOf(g)[0] : ''), 'number']]),
  sorted.length > ROWS && note(`These are ${ROWS} of ${number(sorted.length)}. "sluice gaps" lists all.`),
  table(withdrawals, '', [['Source', w => w.source ?? 'several'], ['Withdrawal', w => w.number ?? 'several', 'number'], ['Not replaced', w => count(w.events, 'event'), 'number'],
    [zoned('From'), w => moment(w.from), 'number'], ['To', w => moment(w.to), 'number'], ['Events', w => events(w, w.source), 'number']])]
}

/** @param {View} view */
export function gaps(view) {
  view.form([{ name: 'source', label: 'Source' }, { name: 'symbol', label: 'Symbol' }, { name: 'producer', label: 'Producer or stream' }, ...RANGE])
  const producers = new Map(), top = view.card('Sources'), body = view.card('Gaps and withdrawals', 'optional'), sums = view.card('Since the log began', 'optional')
  view.watch(top, async () => {
    const found = await load(view, producers), { totals } = found
    show(body, ...lists(view, found))
    show(sums, tiles([['Batches received', number(totals.received)], ['Recovered', number(totals.recovered)],
      ['Missing', totals.missing > 0 ? bad(number(totals.missing)) : '0'], ['Accepted as lost', number(totals.accepted)], ['Open gaps', number(totals.open)],
      ['Permanent among them', number(totals.permanentGaps)]]))
    return timelines(view, found)
  })
}
