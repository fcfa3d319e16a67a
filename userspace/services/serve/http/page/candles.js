// candles.js - the chart of one symbol over the whole range of a query. The range decides the length of the bars.
import { bad, button, make, note } from './elements.js'
import { clock, count, seconds, short, unix, zone } from './format.js'
import { colour, plot, valueAxis, zoomOf, zoomText } from './plot.js'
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
  withdrawn: 'These bars need withdrawn events that are not replaced yet.',
  'ambiguous-date': 'A daily bar at an end of the range may be that of another date: give its zone.',
  'unread-date': 'Archived daily bars at an end of the range may be missing: give their zone.',
  'stored-bars-left-out': 'Stored bars are left out, because bars of this length cannot be made of them: choose longer bars.',
  unchecked: 'An earlier release has summed up some of these trades, so they are not checked for second feeds, currencies or sale conditions.',
  'conditions-ignored': 'Trades with special sale conditions count in full until the upgrade is finished: choose the sale conditions.',
  'utc-days': 'These bars have the days of UTC: give a zone, or set time.zone for the cluster.',
  'new-york-time': 'Until the upgrade is finished, a time without a zone is read as New York time.',
  'day-twice': 'One source has two stored bars for the same day, as after loads in two zones: withdraw the wrong load.'
}

/** @param {string[]} [codes] */
export const warningsOf = (codes = []) => codes.filter(code => code in WARNINGS).map(code => bad(' ' + WARNINGS[code]))

/** @param {number | string | null} [gaps] */
export const gapsOf = gaps => Boolean(gaps) && bad(' Events may be missing: this time has gaps.')

const prices = new Intl.NumberFormat('en', { maximumSignificantDigits: 10 })

/** The first and the last event, or none. @param {View} view @param {Query} query @returns {Promise<LogEvent[]>} */
async function ends(view, query) {
  const [last] = await view.events('/events', { ...query, limit: 1, order: 'newest' })
  return last ? [(await view.events('/events', { ...query, limit: 1 }))[0] ?? last, last] : []
}

/** Days that the chart has chosen itself are those of its axis, if the node asks for a zone. @param {View} view @param {Query} query */
async function askBars(view, query) {
  try {
    return await view.json('/bars', query)
  } catch (error) {
    if (!(error instanceof Refusal) || error.status !== 400 || view.query.length || query['time-zone'] || LENGTHS[String(query.length)] < LENGTHS['1d']) throw error
    const answer = await view.json('/bars', { ...query, 'time-zone': 'UTC' })
    return { ...answer, warnings: [...answer.warnings ?? [], 'utc-days'] }
  }
}

/**
 * The bars of the first type that has events.
 * @param {View} view @param {Query} filter @param {number} room for so many bars
 * @returns {Promise<{ bars: Bar[], length: number, text: string, gaps?: number, warnings?: string[] } | undefined>}
 */
async function load(view, filter, room) {
  for (const [type, origin] of TYPES.filter(([name]) => !filter.type || String(filter.type).replace(/^bar$/, '_bar') === name)) {
    const query = { ...filter, type }, own = await ends(view, query), last = own[1]
    if (!last) continue
    const wanted = LENGTHS[view.query.length ?? '']
    // Without a type, the node continues stored bars with trades, if those bars divide the length.
    const older = type === 'trade' && !filter.type ? await ends(view, { ...filter, type: '_bar' }) : []
    const olderLength = (older[1]?.lengthNs ?? 0) / 1e9, joins = (wanted ?? LENGTHS['1w']) % olderLength === 0
    const times = [...own, ...(joins ? older : [])].map(e => unix(e.timestamp)), span = Math.max(...times) - Math.min(...times)
    const stored = (last.lengthNs ?? 0) / 1e9, unit = joins ? olderLength : stored
    const least = wanted ? Math.max(wanted, span / BARS_MAX) : span / room
    const [name, length] = Object.entries(LENGTHS).find(([, s]) => s >= least && (!unit || s % unit === 0)) ?? ['1w', LENGTHS['1w']]
    const join = async () => {
      const options = type === 'trade' ? { ...filter, conditions: view.query.conditions } : query
      const { bars, cut, gaps, warnings } = await askBars(view, { ...options, length: name, price: type === 'quote' ? 'mid' : '' })
      const cuts = cut ? ` The range cuts the ${cut === 'from' ? 'first' : cut === 'to' ? 'last' : 'first and the last'} bar's period.` : ''
      return { bars, length, gaps, warnings, text: `${count(bars.length, 'bar')} of ${name}, from ${joins ? 'stored bars and ' : ''}${origin}.` + (length > wanted ? ' Zoom in for shorter ones.' : '') + cuts }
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
    const all = await view.events('/events', { ...query, limit: BARS_MAX, order: 'newest' })
    const alike = all.filter(e => Math.abs((e.lengthNs ?? 0) / 1e9 / stored - 1) < 0.11)
    // Only the node knows which sources and venues add up.
    if (alike.some(e => e.source !== last.source || e.venue !== last.venue)) return join()
    const bars = [...new Map(alike.toReversed().map(e => [e.timestamp, { ...e, time: e.timestamp }])).values()]
    return { bars, length: stored, text: `${count(bars.length, 'stored bar')} of ${seconds(stored)}.` + (all.length === BARS_MAX ? ' The range has older ones, too.' : '') }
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

/** @param {View} view @param {Query} filter with one symbol @param {() => boolean} isPaused */
export function candles(view, filter, isPaused) {
  const body = view.card(String(filter.symbol)), said = make('div', { id: 'bars' })
  const place = make('div', { class: 'plot', role: 'group', 'aria-label': 'Prices and volumes. The arrow keys move the crosshair.' })
  const level = make('div', { class: 'level', hidden: true })
  /** @type {Bar[]} */
  let bars = []
  let length = 1, isLoaded = false, range = zoomOf(view.query.zoom) ?? [0, 1]
  /** Whole bars are chosen. @param {number[]} [to] */
  const zoom = to => view.go({ ...view.query, zoom: zoomText(to && [Math.floor(to[0] / length) * length, Math.ceil(to[1] / length) * length]) })
  /** @param {string} text @param {number} from @param {number} to as parts of the present range */
  const move = (text, from, to) => button(text, () => { if (isLoaded) zoom([from, to].map(part => range[0] + part * (range[1] - range[0]))) })
  body.append(make('div', { class: 'tools' }, said, make('div', { class: 'buttons' }, move('Earlier', -0.5, 0.5), move('Later', 0.5, 1.5),
    move('Zoom in', 0.25, 0.75), move('Zoom out', -0.5, 1.5), button('Whole range', () => zoom()))), place)
  // A bar is drawn at its time, so the axis begins half a bar earlier. Without the crosshair, the legend has the last bar.
  const u = plot(place, view.signal, to => zoom(to?.map(time => time + length / 2)), {
    height: 360,
    padding: [10, 0, 0, 32],
    cursor: { points: { show: false } },
    legend: { markers: { show: false } },
    scales: {
      x: { range: () => [range[0] - length / 2, range[1] - length / 2] },
      y: { range: (_, low, high) => { const span = high - low || Math.abs(high) / 100 || 1; return [low - 0.3 * span, high + 0.05 * span] } },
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
  u.over.append(level)
  view.watch(said, async () => {
    if (isLoaded && isPaused()) return
    const found = await load(view, filter, Math.max(70, body.clientWidth / BAR_PIXELS))
    bars = found?.bars ?? []
    place.hidden = bars.length === 0
    isLoaded = true
    if (!found || bars.length === 0) return [note('This range has no prices.')]
    const times = bars.map(b => unix(b.time)), volume = bars.reduce((sum, b) => sum + Number(b.volume ?? 0), 0)
    length = found.length
    range = zoomOf(view.query.zoom) ?? [times[0], times[times.length - 1] + length]
    u.setData([times, ...PARTS.map(part => bars.map(b => (b[part] == null ? null : Number(b[part]))))])
    u.setLegend({ idx: u.cursor.idx ?? undefined })
    return [note(found.text, volume > 0 && ` The volume is ${short(volume)}.`, gapsOf(found.gaps), ...warningsOf(found.warnings))]
  }, 3000, 30)
}
