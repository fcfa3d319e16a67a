// view.js - what a view gets: its parameters, a place for its cards, and requests that end when it is left.
import { bad, caution, loading, make, show, url } from './elements.js'
import { dateOf, later, sentence, stamp, unix, zone } from './format.js'
import { follow, isStale } from './metrics.js'
import { Refusal, ask, parse, reason, repeat } from './requests.js'

const QUERY_MS = 70000 // the node ends a query after a minute

/** @typedef {{ name: string, label: string, hint?: string, choices?: string[], kind?: 'check' | 'long' | 'time' }} Field */

/** @type {Field} */
const ZONE = { name: 'time-zone', label: 'Zone', hint: "the cluster's" }
/** The form turns the names between its commas into repeated parameters. @type {Field} */
export const SOURCES = { name: 'source', label: 'Source', hint: 'feed-1, feed-2' }
/** The fields of a range. The node reads their times, so they take what the commands take. @type {Field[]} */
export const RANGE = [{ name: 'from', label: 'From', hint: 'yesterday', kind: 'time' }, { name: 'to', label: 'To', hint: '1h ago', kind: 'time' }, ZONE]

export class View {
  /** Those of the form's fields, by their names. @type {Map<string, string>} */
  labels = new Map()

  /** @param {ReturnType<typeof import('./address.js').address>} address @param {Element} root @param {AbortSignal} signal */
  constructor({ name, query, sources }, root, signal) {
    this.name = name
    this.query = query
    this.sources = sources.length > 0 ? sources : undefined
    this.root = root
    this.signal = signal
  }

  /** The parameters of the range, for a request or a link. */
  get range() {
    return { from: this.query.from, to: this.query.to, 'time-zone': zone }
  }

  /** Asks the node which moments the range means now. @returns {Promise<{ from?: string, to?: string }>} in RFC 3339 */
  async bounds(range = this.range) {
    const { from, to } = range.from || range.to ? await this.json('/gaps', { ...range, limit: '0' }) : range
    return { from, to }
  }

  /** The range, widened to whole days. */
  async days() {
    const { from, to } = await this.bounds()
    return { from: from && dateOf(unix(from)), to: to && later(dateOf(unix(to) - 0.001), 1), 'time-zone': zone }
  }

  /** The view's parameters, with some others. @param {Query} others @returns {Query} */
  with(others) {
    return { ...this.query, source: this.sources, ...others }
  }

  /** Opens this view with other parameters. @param {Query} query */
  go(query) {
    const hash = url('#/' + this.name, query)
    if (hash !== location.hash) return void (location.hash = hash)
    history.replaceState(null, '') // like a new step, it has no zone yet
    dispatchEvent(new Event('hashchange'))
  }

  /**
   * Replaces the options and parameters in a node's sentence by the form's fields, and drops the advice for which the form has none.
   * Commands and quoted values stay.
   * @param {string} text
   */
  inFormsWords(text) {
    if (!this.labels.has('allow-stale')) text = text.replace(/, end the range earlier, or accept stale data.*/, this.labels.has('to') ? ', or end the range earlier' : '')
    return text.replace(/`[^`]*`|(?<!\w)'[^']*'|--([a-z-]+)|^[a-z-]+(?=: | takes | has at most | is not UTF)|\b(time-zone|allow-stale)\b/g, (words, option) => {
      const label = this.labels.get(option ?? words)
      return label ? `"${label}"` : words
    })
  }

  /** @param {string} path */
  ask(path, signal = AbortSignal.any([this.signal, AbortSignal.timeout(QUERY_MS)])) {
    return ask(path, signal).catch(error => {
      throw error instanceof Refusal ? new Refusal(error.status, this.inFormsWords(error.message)) : error
    })
  }

  /** @param {string} path @param {Query} [query] */
  async json(path, query) {
    const answer = parse(await (await this.ask(url(path, query))).text())
    const { lost } = answer
    if (lost) throw new Refusal(200, `The records ${lost.firstIndex} to ${lost.lastIndex} are lost.`)
    if (answer.unconfirmed) throw new Refusal(200, 'This node has restarted, and no leader has confirmed its log yet.')
    if (answer.complete === false && !['stale', 'doubtful-book'].some(code => answer.warnings?.includes(code))) throw new Refusal(200, 'The query took too long. Ask for a shorter range.')
    return answer
  }

  /** An answer without pages. @param {string} path @param {Query} query @returns {Promise<LogEvent[]>} */
  async events(path, query) {
    const answer = await this.ask(url(path, { ...query, format: 'ndjson' })), lost = answer.headers.get('Sluice-Lost')
    if (lost) throw new Refusal(200, `The records ${lost.replace('-', ' to ')} are lost.`)
    return (await answer.text()).split('\n').filter(line => line.trim()).map(parse)
  }

  /** Adds a card, and returns its body. @param {string} title @param {string} kind `half` shares its row; `bare` has no frame */
  card(title, kind = '') {
    const body = make('div')
    this.root.append(make('section', { class: 'card ' + kind, 'aria-label': title || undefined }, title && make('h2', {}, title), body))
    return body
  }

  /** For a view whose answers do not say themselves that the node is behind. */
  warnWhileStale() {
    const place = this.card('', 'bare optional')
    follow(this.signal, () => show(place, isStale() && caution('this node is behind its cluster, so this view may be out of date')))
  }

  /**
   * Keeps `body` current. A refusal takes its place. If the node is silent, the last figures stay. The event `outdated` at
   * `body` renews it at once.
   * @param {Element} body @param {() => Promise<Child[] | void>} draw
   */
  watch(body, draw, pauseMs = 3000, times = 10) {
    let isDrawn = false
    if (!body.hasChildNodes()) show(body, loading())
    repeat(this.signal, async () => {
      const children = await draw()
      if (children) show(body, ...children)
      isDrawn = true
    }, error => {
      if (error instanceof Refusal || !isDrawn) show(body, make('p', { class: 'error', role: 'alert' }, reason(error)))
    }, pauseMs, times, body)
  }

  /** Replaces the unchanged clock times among a form's values by their moments, which another zone does not move. @param {Record<string, string>} values */
  async pinTimes(values) {
    for (const name of /** @type {const} */ (['from', 'to'])) {
      if (!/\d:\d\d/.test(values[name]) || values[name] !== shownTime(this.query[name] ?? '')) continue
      try {
        values[name] = (await this.bounds({ ...this.range, [name === 'to' ? 'from' : 'to']: undefined }))[name] ?? values[name]
      } catch (error) {
        if (!(error instanceof Refusal && error.status === 400)) throw error // a text that is no time has no moment to keep
      }
    }
  }

  /** A form whose values are the view's parameters. @param {Field[]} fields @param {string} action */
  form(fields, action = 'Find') {
    const first = Object.fromEntries(fields.map(field =>
      [field.name, (field === ZONE ? zone : field === SOURCES ? this.sources?.join(', ') : this.query[field.name]) ?? '']))
    const form = make('form', {}, ...fields.map(field => control(field, first[field.name])), make('button', { class: 'primary' }, action))
    const fault = make('p', { class: 'fault', role: 'alert' })
    for (const { name, label } of fields) this.labels.set(name, label)
    form.addEventListener('submit', async event => {
      event.preventDefault()
      // A name that came by a link is exact, even with blanks or commas.
      const values = Object.fromEntries([...new FormData(form)].map(([key, value]) => [key, value === first[key] ? value : String(value).trim()]))
      try {
        if (ZONE.name in values && values[ZONE.name] !== zone) await this.pinTimes(values)
      } catch (error) {
        return show(fault, bad('The zone stays, because the range would move. ' + sentence(reason(error))))
      }
      if (this.signal.aborted) return
      if (values[ZONE.name] === '') sessionStorage.removeItem('zone')
      // An address with times names their zone, so that it shows the same to everybody.
      if (values[ZONE.name] === zone && !values.from && !values.to) delete values[ZONE.name]
      this.go(fields.includes(SOURCES) ? { ...values, source: values.source === first.source ? this.sources : values.source.split(/\s*,\s*/) } : values)
    })
    form.addEventListener('change', ({ target }) => {
      if (target instanceof Element && target.matches('select, [type=checkbox]')) form.requestSubmit()
    })
    this.card('').append(form, fault)
    return form
  }
}

/** A moment in UTC is shown in the page's zone, unless that would lose digits. @param {string} text */
const shownTime = text => (/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3}0*)?Z$/.test(text) && unix(text) >= 0 ? stamp(unix(text)).replace('.000', '') : text)

/** The first of the choices is the default. @param {Field} field @param {string} value */
function control({ name, label, hint, choices, kind }, value) {
  if (kind === 'check') return make('label', { class: kind }, make('input', { name, type: 'checkbox', checked: value !== '' }), label)
  return make('label', { class: kind }, label, choices
    ? make('select', { name }, ...[...new Set([...choices, value || choices[0]])].map((choice, i) =>
      make('option', { value: i > 0 ? choice : '', selected: choice === value }, choice)))
    : make('input', { name, value: kind === 'time' ? shownTime(value) : value, placeholder: hint, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' }))
}
