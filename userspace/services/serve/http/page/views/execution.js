// execution.js - what the rules did with one event. A flow's states are drawn on a common axis of time.
import { bad, badge, bar, caution, code, facts, link, make, note, why } from '../elements.js'
import { count, moment, seconds, zoned } from '../format.js'

/** The steps of each visit to a state. Those of parallel branches are interleaved. @param {Step[]} steps */
function visits(steps) {
  /** @type {Step[][]} */
  const all = []
  for (const step of steps) {
    const open = step.step !== 'entered' && all.findLast(([first]) => first.state === step.state && first.depth === step.depth && first.index === step.index)
    if (open) open.push(step)
    else all.push([step])
  }
  return all
}

/** @param {Step} s */
function line(s) {
  const data = s.input ?? s.payload ?? s.output ?? s.beginning
  const words = [make('span', { class: 'note' }, '+' + seconds(s.seconds)), ' ', s.step, Boolean(s.attempt) && `, attempt ${s.attempt}`,
    Boolean(s.waitSeconds) && ` for ${seconds(s.waitSeconds)}`, s.error && bad(` ${s.error}${s.cause ? ': ' + s.cause : ''}`),
    Boolean(s.cutFromBytes) && ` (the beginning of ${s.cutFromBytes} bytes)`]
  return make('li', {}, data === undefined ? make('div', {}, ...words) : make('details', {}, make('summary', {}, ...words), code(data)))
}

/** @param {Step[]} steps */
function waterfall(steps) {
  const whole = steps.reduce((most, s) => Math.max(most, s.seconds), 0) || 1, top = steps[0].depth
  return make('ol', { class: 'steps' }, ...visits(steps).map(visit => {
    const [first] = visit, last = visit[visit.length - 1]
    /** The time up to a failure is red, and a pause is yellow. @type {Parameters<typeof bar>[0]} */
    const parts = visit.map((s, i) => {
      const next = visit[i + 1] ?? s
      return [next.step === 'failed' ? 'bad' : s.step === 'waiting' ? 'warn' : next.step === 'canceled' ? 'muted' : 'good',
        99 * s.seconds / whole, Math.max(1, 99 * (next.seconds - s.seconds) / whole)]
    })
    return make('li', {}, make('div', {}, '↳ '.repeat(Math.max(0, first.depth - top)), make('b', {}, first.state || 'The flow'), ' ', make('span', { class: 'note' }, first.type)),
      bar(parts), make('span', { class: 'number' }, seconds(last.seconds - first.seconds)), make('ul', {}, ...visit.map(line)))
  }))
}

/** @param {Execution} x */
const card = x => make('section', { class: 'card' },
  make('h2', {}, x.rule ? link(x.rule, 'rules', { name: x.rule }) : 'No rule', ' ', badge(x.outcome)),
  facts([['Event', why(x.ingestionId)], ['Role', x.role], ['Attempts', x.attempts], [zoned('Begun'), moment(x.begunTime)],
    [zoned('Ended'), moment(x.endedTime)], ['Error', bad(x.error)]]),
  x.steps && x.steps.length > 0 && waterfall(x.steps), Boolean(x.stepsLeftOut) && note(`The record lacks ${count(x.stepsLeftOut ?? 0, 'step')}.`))

/** @param {import('../view.js').View} view */
export function execution(view) {
  const { id = '', rule } = view.query
  view.watch(view.card('', 'bare'), async () => {
    /** @type {{ trace: Execution[], note: string }} */
    const { trace, note: remark } = await view.json('/trace/' + encodeURIComponent(id || '-'))
    const shown = trace.filter(x => !rule || x.rule === rule)
    return [caution(remark), ...shown.map(card), shown.length === 0 && note('No execution of this event is recorded.'),
      shown.length < trace.length && note(link('Show all rules that took this event', 'execution', { id }))]
  }, 5000)
}
