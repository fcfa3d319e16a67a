// coverage.js - a calendar for each source, whose days have their state of coverage, and lead to their timelines.
import { bad, link, make, note, url } from '../elements.js'
import { between, count, dateOf, later, moment, unix, zone } from '../format.js'
import { similar } from '../names.js'
import { STATES, reasonOf, stateMark } from '../periods.js'
import { RANGE, SOURCES } from '../view.js'

/** @typedef {import('../view.js').View} View */

const MONTHS_MAX = 12
const SOURCES_MAX = 30
const WEEK = ['Mo', 'Tu', 'We', 'Th', 'Fr', 'Sa', 'Su']
const months = new Intl.DateTimeFormat('en', { year: 'numeric', month: 'long', timeZone: 'UTC' })

/** @param {View} view @param {Covered} row */
function dayOf(view, row) {
  const { source, day, state, events, begins, ends } = row
  // A market's day may have hours of the zone's day before or after.
  const isElsewhere = begins && ends && (dateOf(unix(begins)) < day || dateOf(unix(ends) - 0.001) > day)
  const range = isElsewhere ? between(unix(begins), unix(ends)) : { from: day, to: later(day, 1), 'time-zone': zone }
  const text = `${day}: ${state}${reasonOf(row)}${begins ? `, from ${moment(begins)} to ${moment(ends)}` : ''}. ${count(events, 'event')}.`
  return make('a', { class: 'day state-' + state, href: url('#/gaps', { source, symbol: view.query.symbol, ...range }), title: text, 'aria-label': text },
    Number(day.slice(8)), make('b', {}, STATES[state]))
}

/** @param {View} view @param {string} month like 2026-12 @param {Covered[]} rows */
function monthOf(view, month, rows) {
  const first = new Date(month + '-01'), byDay = new Map(rows.map(row => [row.day, row]))
  const days = Array.from({ length: 31 }, (_, i) => later(month + '-01', i)).filter(day => day.startsWith(month))
  return make('div', {}, note(months.format(first)), make('div', { class: 'month' }, ...WEEK.map(name => make('small', {}, name)),
    ...Array.from({ length: (first.getUTCDay() + 6) % 7 }, () => make('span')),
    ...days.map(day => { const row = byDay.get(day); return row ? dayOf(view, row) : make('span', { class: 'day' }, Number(day.slice(8))) })))
}

/** @param {View} view @param {string} source @param {Covered[]} rows */
function calendarOf(view, source, rows) {
  const all = [...Map.groupBy(rows.toSorted((a, b) => a.day.localeCompare(b.day)), row => row.day.slice(0, 7))], shown = all.slice(-MONTHS_MAX)
  const states = Map.groupBy(rows, row => row.state)
  return make('section', { class: 'card calendar', 'aria-label': source },
    make('section', { class: 'tools' }, make('h2', {}, source), make('p', { class: 'keys' }, ...Object.keys(STATES).map(state =>
      states.has(state) && make('span', {}, stateMark(state), ': ' + count(states.get(state)?.length ?? 0, 'day'))))),
    make('section', { class: 'months' }, ...shown.map(([month, days]) => monthOf(view, month, days))),
    all.length > shown.length && note(link(count(all.length - shown.length, 'earlier month'), 'coverage', view.with({ source, to: shown[0][0] + '-01', 'time-zone': zone }))))
}

/** @param {View} view */
export function coverage(view) {
  view.form([SOURCES, { name: 'symbol', label: 'Symbol' }, { name: 'calendar', label: 'Trading hours', choices: ['all hours', 'us_equities', 'cme'] }, ...RANGE])
  const filter = { source: view.sources, symbol: view.query.symbol }
  view.watch(view.card('', 'bare'), async () => {
    // A day's state must be that of the whole day, also if the menu has brought a range of minutes.
    const days = await view.days()
    /** @type {{ coverage: Covered[] }} */
    const answer = await view.json('/coverage', { ...filter, ...days, calendar: view.query.calendar, 'group-by': 'source,day', 'as-sent': 'true' })
    const sources = [...Map.groupBy(answer.coverage, row => row.source ?? 'No source')]
    const unknown = sources.length === 0 || sources.some(([, rows]) => rows.every(row => row.events === 0)) ? await similar(view, filter) : []
    return [unknown.length > 0 && make('p', { class: 'card' }, ...unknown),
      ...sources.slice(0, SOURCES_MAX).map(([source, rows]) => calendarOf(view, source, rows)),
      sources.length > SOURCES_MAX && note(bad(`These are ${SOURCES_MAX} of ${count(sources.length, 'source')}. Name the others in Source.`)),
      sources.length === 0 ? make('p', { class: 'card empty' }, 'There are no events for a calendar.')
        : note('A day has the worst state of its types and symbols. Click it for its timeline.', !view.query.calendar && ` Days begin at midnight in ${zone}.`,
          !days.from && ' Enter From to check the days without events, too.')]
  }, 10000, 30)
}
