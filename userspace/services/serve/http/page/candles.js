// candles.js - the chart of one symbol over the whole range of a query. The range decides the length of the bars.
// It is that of the view's From and To, which a zoom changes.
import { CHANGES_MAX, changeMarks, countsOf, unmarked } from './changes.js'
import { bad, button, link, make, note, shape, show } from './elements.js'
import { between, clock, count, iso, seconds, short, unix, zone } from './format.js'
import { LiveBars } from './live_bars.js'
import { isDuring, lacksOf, marks, ofGap, ofWithdrawal, withdrawalsNear } from './periods.js'
import { colour, plot, valueAxis } from './plot.js'
import { Refusal } from './requests.js'

/** @typedef {import('./view.js').View} View */

/** In seconds. @type {Record<string, number>} */
export const LENGTHS = {
  '1s': 1, '5s': 5, '15s': 15, '30s': 30, '1m': 60, '2m': 120, '5m': 300, '15m': 900, '30m': 1800, '1h': 3600, '4h': 14400, '1d': 86400, '1w': 604800
}
const BARS_MAX = 20000
const BAR_PIXELS = 5
const PARTS = /** @type {const} */ (['open', 'high', 'low', 'close', 'volume'])
const TYPES = [['trade', 'trades'], ['_bar', 'stored bars'], ['quote', 'the mid prices of quotes']]
/** By the codes of a response's warnings. @type {Record<string, string>} */
const WARNINGS = {
  stale: 'The range reaches beyond what this node knows, so events may be missing.',
  withdrawn: 'Withdrawn events may be missing.',
  misfits: 'Some stored events do not fit the schema of their type, so a pattern on their fields leaves them out.',
  'unread-date': 'Archived daily bars at an end of the range may be missing: give their zone.',
  'stored-bars-left-out': 'Stored bars are left out, because bars of this length cannot be made of them: choose longer bars.',
  unchecked: 'An earlier release has summed up some of these trades, so they are not checked for currencies or sale conditions.',
  'no-conditions': 'The trades of a source have no sale conditions that the table can read, so they all count in full.',
  'day-twice': 'One source has two stored bars for the same day, as after loads in two zones: withdraw the wrong load.'
}

/** @param {string[]} [codes] @param {number} [withdrawn] the events that lacksOf() has told of already */
export const warningsOf = (codes = [], withdrawn = 0) => codes.filter(code => code in WARNINGS && !(code === 'withdrawn' && withdrawn)).map(code => bad(' ' + WARNINGS[code]))

const prices = new Intl.NumberFormat('en', { maximumSignificantDigits: 10 })

/** Those that the chart may be made of, the best first. @param {Query} filter */
const typesOf = ({ type }) => TYPES.filter(([name]) => !type || String(type).replace(/^bar$/, '_bar') === name)

/** The first and the last event, or none. @param {View} view @param {Query} query @returns {Promise<LogEvent[]>} */
async function ends(view, query) {
  const [last] = await view.events('/events', { ...query, limit: 1, order: 'newest' })
  return last ? [(await view.events('/events', { ...query, limit: 1 }))[0] ?? last, last] : []
}

/**
 * The bars of the first type that has events. If the node has made them, `options` has the query.
 * @param {View} view @param {Query} filter @param {(number | undefined)[]} bounds of its range @param {number} room for so many bars
 * @returns {Promise<{ bars: Bar[], length: number, noun: string, text: string, type: string, options?: Query } & Remarks | undefined>}
 */
async function load(view, filter, bounds, room) {
  for (const [type, origin] of typesOf(filter)) {
    const query = { ...filter, type }, own = await ends(view, query), last = own[1]
    if (!last) continue
    const wanted = LENGTHS[view.query.length ?? '']
    // Without a type, the node continues stored bars with trades, if those bars divide the length.
    const older = type === 'trade' && !filter.type ? await ends(view, { ...filter, type: '_bar' }) : []
    const olderLength = (older[1]?.lengthNs ?? 0) / 1e9, joins = (wanted ?? LENGTHS['1w']) % olderLength === 0
    const times = [...own, ...(joins ? older : [])].map(e => unix(e.timestamp)), span = (bounds[1] ?? Math.max(...times)) - (bounds[0] ?? Math.min(...times))
    const stored = (last.lengthNs ?? 0) / 1e9, unit = joins ? olderLength : stored
    const least = wanted ? Math.max(wanted, span / BARS_MAX) : span / room
    const [name, length] = Object.entries(LENGTHS).find(([, s]) => s >= least && (!unit || s % unit === 0)) ?? ['1w', LENGTHS['1w']]
    const join = async () => {
      const options = { ...(type === 'trade' ? { ...filter, conditions: view.query.conditions } : query), length: name, price: type === 'quote' ? 'mid' : '' }
      const answer = await view.json('/bars', options), { cut } = answer
      const cuts = cut ? ` The range cuts the ${cut === 'from' ? 'first' : cut === 'to' ? 'last' : 'first and the last'} bar's period.` : ''
      return { ...answer, length, type, options, noun: 'bar', text: ` of ${name}, from ${joins ? 'stored bars and ' : ''}${origin}.` + (length > wanted ? ' Zoom in for shorter ones.' : '') + cuts }
    }
    // Stored bars are joined only if the node can do it: they must divide the period, and lie within it.
    if (!stored || stored < least) {
      try {
        return await join()
      } catch (error) {
        if (!stored || !(error instanceof Refusal)) throw error
      }
    }
    // Months differ by up to a tenth. A bar that was sent again replaces the earlier one.
    /** @type {{ events: LogEvent[] } & Remarks} */
    const { events: all, ...remarks } = await view.json('/events', { ...query, limit: BARS_MAX, order: 'newest' })
    const alike = all.filter(e => Math.abs((e.lengthNs ?? 0) / 1e9 / stored - 1) < 0.11)
    // Only the node knows which sources and venues add up.
    if (alike.some(e => e.source !== last.source || e.venue !== last.venue)) return join()
    const bars = [...new Map(alike.toReversed().map(e => [e.timestamp, { ...e, time: e.timestamp }])).values()]
    return { ...remarks, bars, length: stored, type, noun: 'stored bar', text: ` of ${seconds(stored)}.` + (all.length === BARS_MAX ? ' The range has older ones, too.' : '') }
  }
}

/**
 * The bars, and what they lack. A chart falls back to quotes exactly where trades are missing, so it has the marks of all types that
 * it has tried.
 * @param {View} view @param {Query} filter @param {number} room for so many bars
 */
async function loadAll(view, filter, room) {
  const { from, to } = await view.bounds(), bounds = [from, to].map(time => (time ? unix(time) : undefined))
  const found = await load(view, filter, bounds, room), types = typesOf(filter).map(([name]) => name)
  const tried = { ...filter, type: types.length === 0 ? filter.type : found ? types.slice(0, types.indexOf(found.type) + 1) : types }
  /** @type {[Remarks, Gaps]} */
  const [ofTried, listed] = await Promise.all([view.json('/events', { ...tried, 'as-sent': 'true', limit: 1, changes: CHANGES_MAX }),
    view.json('/gaps', { ...view.range, symbol: filter.symbol, source: filter.source, type: tried.type })])
  // Only the bars know of withdrawn cancels, and of the stored bars that trades continue.
  const { withdrawn = 0, withdrawals = [] } = (found?.withdrawn ?? 0) > (ofTried.withdrawn ?? 0) && found ? found : ofTried
  return {
    found, bounds, listed, remarks: { gaps: Math.max(found?.gaps ?? 0, ofTried.gaps ?? 0), withdrawn, changes: ofTried.changes },
    withdrawals: (await withdrawalsNear(view, tried, bounds, withdrawals)).map(ofWithdrawal)
  }
}

/** Candles, and below them the volumes. @param {uPlot} u @param {number} length of a bar */
function draw(u, length) {
  const { ctx, bbox } = u, [up, down] = [colour('good')(), colour('bad')()], thin = Math.max(1, Math.round(devicePixelRatio))
  const step = u.valToPos(length, 'x', true) - u.valToPos(0, 'x', true)
  const side = Math.min(9 * thin, Math.max(0, Math.floor((step * 0.75 - thin) / 2)))
  ctx.save()
  ctx.beginPath()
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height)
  ctx.clip()
  u.data[0].forEach((time, i) => {
    const x = Math.round(u.valToPos(time, 'x', true))
    const [open, high, low, close, volume] = PARTS.map((part, p) =>
      Math.round(u.valToPos(u.data[p + 1][i] ?? NaN, part === 'volume' ? 'volume' : 'y', true)))
    ctx.fillStyle = close > open ? down : up
    ctx.globalAlpha = 0.3
    ctx.fillRect(x - side, volume, 2 * side + thin, bbox.top + bbox.height - volume)
    ctx.globalAlpha = 1
    ctx.fillRect(x, high, thin, low - high)
    ctx.fillRect(x - side, Math.min(open, close), 2 * side + thin, Math.max(thin, Math.abs(open - close)))
  })
  ctx.restore()
}

/** @param {View} view @param {Query} filter with one symbol */
export function candles(view, filter) {
  const body = view.card(String(filter.symbol)), said = make('div', { id: 'bars' }), state = make('span', { id: 'live' })
  const place = make('div', { class: 'plot', role: 'group', 'aria-label': 'Prices and volumes. The arrow keys move the crosshair.' })
  const level = make('div', { class: 'level', hidden: true }), marked = shape('svg', { class: 'marks' })
  /** @type {Bar[]} */
  let bars = []
  /** @type {Awaited<ReturnType<typeof loadAll>> | undefined} */
  let loaded
  let length = 1, range = [0, 1]
  const live = new LiveBars(view.signal, render)
  /** The nearest time at which a bar begins. Bars follow the zone's days, so it counts from the bar before. @param {number} time */
  function snap(time) {
    const bar = bars.findLast(b => unix(b.time) <= time) ?? bars[0], start = bar ? unix(bar.time) : 0
    return start + Math.round((time - start) / length) * length
  }
  /** Puts at least one whole bar into From and To, or else empties them. @param {number[]} [chosen] */
  function zoom(chosen) {
    if (!chosen) return view.go(view.with({ after: '', from: '', to: '' }))
    const [from, to] = chosen.map(snap), middle = snap((chosen[0] + chosen[1] - length) / 2)
    view.go(view.with({ after: '', ...(from < to ? between(from, to) : between(middle, middle + length)) }))
  }
  /** @param {string} text @param {number} from @param {number} to as parts of the present range */
  const move = (text, from, to) => button(text, () => { if (loaded && range.every(Number.isFinite)) zoom([from, to].map(part => range[0] + part * (range[1] - range[0]))) })
  body.append(make('div', { class: 'tools' }, said, make('div', { class: 'buttons' }, state, move('Earlier', -0.5, 0.5), move('Later', 0.5, 1.5),
    move('Zoom in', 0.25, 0.75), move('Zoom out', -0.5, 1.5), button('Whole range', () => zoom()))), place)
  // A bar is drawn in the middle of what the range has of its period. Without the crosshair, the legend has the last bar.
  const u = plot(place, view.signal, zoom, {
    height: 360,
    padding: [10, 0, 0, 32],
    cursor: { points: { show: false } },
    legend: { markers: { show: false } },
    scales: {
      x: { range: () => [range[0], range[1]] },
      y: { range: (_, low, high) => { const span = high - low || Math.abs(high) / 100 || 1; return low === null ? [null, null] : [low - 0.3 * span, high + 0.05 * span] } },
      volume: { range: (_, _low, high) => [0, 5.5 * (high || 1)] }
    },
    axes: [valueAxis(prices.format, { side: 1 })],
    series: [{ label: zone, value: (_u, _v, _s, i) => (bars.length > 0 ? clock(unix((bars[i ?? -1] ?? bars[bars.length - 1]).time)).slice(0, 19) : '–') },
      ...PARTS.map(part => /** @type {uPlot.Series} */ ({
        label: part, scale: part === 'volume' ? part : 'y', paths: () => null, points: { show: false },
        value: (_u, _v, _s, i) => bars.at(i ?? -1)?.[part] ?? '–'
      }))],
    hooks: {
      draw: [self => draw(self, length)],
      setCursor: [self => {
        const top = self.cursor.top ?? -1, { min = 0, max = 1 } = self.scales.y
        level.hidden = top < 0
        level.style.top = top + 'px'
        level.textContent = self.posToVal(top, 'y').toFixed(Math.max(0, Math.min(18, 3 - Math.floor(Math.log10(max - min)))) || 0)
      }]
    }
  })
  u.over.append(marked, level)
  /** Draws what was loaded last, with the bars that have come since. */
  function render() {
    if (!loaded) return
    const { found, bounds: [first, last], remarks, listed, withdrawals } = loaded, changed = remarks.changes?.trades ?? []
    const fresh = [...live.bars.values()].filter(b => unix(b.time) + length > (first ?? 0) && unix(b.time) < (last ?? Infinity))
    bars = [...new Map([...bars, ...fresh].map(b => [b.time, b])).values()].filter(b => b.state !== 'removed').toSorted((a, b) => unix(a.time) - unix(b.time))
    const times = bars.map(b => unix(b.time)), volume = bars.reduce((sum, b) => sum + Number(b.volume ?? 0), 0)
    const shown = [...times.slice(0, 1), ...times.slice(-1), ...withdrawals.flatMap(p => [p.from, p.to]), ...changed.map(c => unix(c.sent.timestamp))]
    range = [first ?? Math.min(...shown), last ?? Math.max(...shown) + length]
    const gaps = listed.gaps.map(ofGap), outside = gaps.filter(gap => !isDuring(gap, range)).length
    const all = [...marks([...gaps, ...withdrawals], range), ...changeMarks(changed, range)]
    place.hidden = !(range[0] < range[1]) || bars.length + all.length === 0
    if (place.hidden) return show(said, note('This range has no prices.'))
    u.setData([times.map(time => (Math.max(time, range[0]) + Math.min(time + length, range[1])) / 2), ...PARTS.map(part => bars.map(b => (b[part] == null ? null : Number(b[part]))))])
    u.setLegend({ idx: u.cursor.idx ?? undefined })
    show(marked, ...all)
    show(state, live.isLive && make('span', { class: 'badge good', title: 'New and revised bars appear at once' }, 'following'))
    show(said, note(found && bars.length > 0 ? count(bars.length, found.noun) + found.text : 'This range has no prices.', volume > 0 && ` The volume is ${short(volume)}.`,
      ...countsOf(remarks.changes), unmarked(remarks.changes),
      ...lacksOf({ ...remarks, gaps: Math.max(0, remarks.gaps - outside) }, { ...filter, ...between(range[0], range[1]) }),
      outside > 0 && make('span', {}, ' The log has ', link(count(outside, 'gap'), 'gaps', { symbol: filter.symbol, source: filter.source, ...view.range }), ' before or after this chart.'),
      listed.more && bad(` Only ${count(listed.gaps.length, 'gap')} are marked: zoom in.`), ...warningsOf(found?.warnings, remarks.withdrawn)))
  }
  view.watch(said, async () => {
    if (loaded && view.query.paused) return
    loaded = await loadAll(view, filter, Math.max(70, body.clientWidth / BAR_PIXELS)).catch(error => { live.end(); show(state); throw error })
    const { found, bounds: [first = 0, last = Infinity] } = loaded
    bars = found?.bars ?? []
    length = found?.length ?? 1
    if (found?.options && bars.length > 0 && last > Date.now() / 1000 && !view.query.paused)
      live.follow({ ...found.options, to: '', from: '' }, iso(Math.max(first, unix(bars[bars.length - 1].time))))
    else live.end()
    render()
  }, 3000, 30)
}
