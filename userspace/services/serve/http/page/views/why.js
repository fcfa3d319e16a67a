// why.js - the life of one event, as `sluice why` tells it.
import { badge, facts, link, make, mono, note, show } from '../elements.js'
import { inZone } from '../format.js'

/** @param {import('../view.js').View} view */
export function story(view) {
  const { id = '', source } = view.query
  view.form([{ name: 'id', label: 'Ingestion id, or the event\'s own id', hint: '1-4217-93', kind: 'long' }, { name: 'source', label: 'Source, with an own id', hint: 'feed-1' }], 'Explain')
  if (!id) {
    show(view.card(''), make('p', { class: 'empty' }, 'Name an event to see what happened to it, or choose one from the ', link('events', 'events'), '.'))
    return
  }
  const body = view.card('What happened'), members = view.card('The event', 'optional')
  view.watch(body, async () => {
    /** @type {Why} */
    const answer = await view.json('/why/' + (source ? [source, id] : [id.trim()]).map(encodeURIComponent).join('/'))
    if (answer.found && !members.hasChildNodes()) {
      const event = await view.json('/events/' + answer.ingestionId).catch(() => ({}))
      const list = Object.entries(event)
      show(members, list.length > 0 && facts(list.map(([name, value]) => [name, mono(/time(stamp)?$/i.test(name) ? inZone(String(value)) : typeof value === 'string' ? value : JSON.stringify(value))])))
    }
    return [make('p', { class: 'lead' }, badge(answer.verdict), ' ', inZone(answer.summary)),
      make('ol', { class: 'story' }, ...answer.story.map(({ topic, text }) => make('li', {}, make('b', {}, topic), make('span', {}, inZone(text))))),
      Boolean(answer.rules?.length) && note(link('Show its executions step by step', 'execution', { id: answer.ingestionId }))]
  }, 10000)
}
