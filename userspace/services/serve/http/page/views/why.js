// why.js - the life of one event, as `sluice why` tells it.
import { badge, facts, link, make, mono, note, show, why } from '../elements.js'
import { inZone } from '../format.js'

/** A price or size that no longer stands is struck out. @param {string} name @param {unknown} value @param {Why['change']} change */
function member(name, value, change) {
  const text = /time(stamp)?$/i.test(name) ? inZone(String(value)) : typeof value === 'string' ? value : JSON.stringify(value)
  if (!change || (name !== 'price' && name !== 'size') || change[name] === text) return text
  return make('span', {}, make('s', {}, text), change[name] && ' ' + change[name])
}

/** @param {import('../view.js').View} view */
export function story(view) {
  const { id = '', source } = view.query
  view.form([{ name: 'id', label: 'Ingestion id, or the event\'s own id', hint: '1-4217-93', kind: 'long' }, { name: 'source', label: 'Source, with an own id', hint: 'feed-1' }], 'Explain')
  if (!id) {
    show(view.card(''), make('p', { class: 'empty' }, 'Name an event to see what happened to it, or choose one from the ', link('events', 'events'), '.'))
    return
  }
  view.warnWhileStale()
  const body = view.card('What happened'), members = view.card('The event', 'optional')
  /** @type {object | undefined} */
  let event
  view.watch(body, async () => {
    /** @type {Why} */
    const answer = await view.json('/why/' + (source ? [source, id] : [id.trim()]).map(encodeURIComponent).join('/'))
    const { change } = answer
    event ??= answer.found ? await view.json('/events/' + answer.ingestionId).catch(() => undefined) : undefined
    show(members, event && facts(Object.entries(event).map(([name, value]) => [name, mono(member(name, value, change))])))
    return [make('p', { class: 'lead' }, change ? make('span', { class: 'badge warn' }, change.kind) : badge(answer.verdict), ' ', inZone(answer.summary),
      change && make('span', {}, ' See ', why(change.by), '.')),
      make('ol', { class: 'story' }, ...answer.story.map(({ topic, text }) => make('li', {}, make('b', {}, topic), make('span', {}, inZone(text))))),
      Boolean(answer.rules?.length) && note(link('Show its executions step by step', 'execution', { id: answer.ingestionId }))]
  }, 10000)
}
