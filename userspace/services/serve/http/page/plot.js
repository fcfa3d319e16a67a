// plot.js - plots over time, drawn by uPlot: in the page's zone, in the colours of the style sheet, and as wide as their place.
import { clock, zone } from './format.js'

/** @param {string} name of a colour in the style sheet */
export const colour = name => () => getComputedStyle(document.documentElement).getPropertyValue('--' + name)

/** @param {uPlot.Axis} more @returns {uPlot.Axis} */
export const axis = more => ({ stroke: colour('muted'), font: '11px system-ui, sans-serif', grid: { stroke: colour('grid'), width: 1 }, ticks: { show: false }, ...more })

/** An axis that is as wide as its longest label. @param {(n: number) => string} format @param {uPlot.Axis} [more] */
export const valueAxis = (format, more) => axis({
  values: (_, ticks) => ticks.map(tick => (tick === null ? '' : format(tick))),
  size: (_, labels) => 14 + 7 * Math.max(4, ...(labels ?? []).map(label => label.length)), ...more
})

// The date is below the first time of each day.
const timeAxis = () => axis({
  space: 80,
  size: 38,
  values: (_, ticks, _axis, _space, step) => ticks.map(clock).map((time, i, all) => (step >= 86400 ? time.slice(0, 10)
    : time.slice(11, step < 1 ? 23 : step < 60 ? 19 : 16) + (all[i - 1]?.startsWith(time.slice(0, 10)) ? '' : '\n' + time.slice(0, 10))))
})

/**
 * Dragging over the plot calls `zoom` with the range, and a double click calls it without one. The arrow keys move the
 * crosshair.
 * @param {HTMLElement} place @param {AbortSignal} signal @param {(range?: number[]) => void} zoom
 * @param {Omit<uPlot.Options, 'width'> & { axes: uPlot.Axis[] }} options without the axis of time
 */
export function plot(place, signal, zoom, options) {
  const u = new uPlot({
    ...options,
    width: place.clientWidth,
    tzDate: time => uPlot.tzDate(new Date(time * 1000), zone),
    axes: [timeAxis(), ...options.axes],
    cursor: { ...options.cursor, drag: { x: true, setScale: false, dist: 6 }, bind: { dblclick: () => () => { zoom(); return null } } },
    hooks: {
      ...options.hooks,
      setSelect: [({ select: { left, width } }) => { if (width > 0) zoom([left, left + width].map(x => u.posToVal(x, 'x'))) }]
    }
  }, [[], ...options.series.slice(1).map(() => [])], place)
  const sizes = new ResizeObserver(() => requestAnimationFrame(() => {
    if (place.clientWidth > 0 && place.clientWidth !== u.width) u.setSize({ width: place.clientWidth, height: u.height })
  }))
  sizes.observe(place)
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => u.redraw(), { signal })
  signal.addEventListener('abort', () => { sizes.disconnect(); u.destroy() })
  place.tabIndex = 0
  place.addEventListener('keydown', ({ key }) => {
    const step = key === 'ArrowLeft' ? -1 : key === 'ArrowRight' ? 1 : 0, times = u.data[0]
    const time = times[Math.max(0, Math.min(times.length - 1, (u.cursor.idx ?? times.length) + step))]
    if (step !== 0 && time !== undefined) u.setCursor({ left: u.valToPos(time, 'x'), top: u.over.clientHeight / 2 })
  })
  return u
}

/** The range that the parameter `zoom` has, in Unix seconds. @param {string | undefined} text */
export function zoomOf(text) {
  const range = (text ?? '').split('-').map(Number)
  return range.length === 2 && range[0] < range[1] && range[1] < 1e10 ? range : undefined
}

/** @param {number[]} [range] */
export const zoomText = range => range && `${Math.max(0, Math.floor(range[0]))}-${Math.ceil(range[1])}`
