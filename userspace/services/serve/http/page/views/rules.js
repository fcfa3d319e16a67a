// rules.js - all rules and flows, or one of them with its recent executions.
import { bad, badge, caution, code, commands, facts, link, make, note, show, table, tiles, why } from '../elements.js'
import { moment, number, quoted, seconds, unix, zoned } from '../format.js'
import { follow } from '../metrics.js'
import { Refusal, isForbidden, reason } from '../requests.js'

/** @param {Rule} r */
const letters = r => (r.deadLetters > 0 ? link(bad(number(r.deadLetters)), 'deadletters', { rule: r.name }) : '0')

/** A rule without its definition. @param {import('../view.js').View} view @param {string} name */
async function listed(view, name) {
  /** @type {Rule[]} */
  const all = [...(await view.json('/rules')).rules, ...(await view.json('/alarms')).alarms]
  const rule = all.find(r => r.name === name)
  if (!rule) throw new Refusal(404, 'There is no such rule.')
  return rule
}

/** @param {import('../view.js').View} view @param {string} name */
function one(view, name) {
  const path = '/rules/' + encodeURIComponent(name), body = view.card(name), recent = view.card('Recent executions')
  const definition = view.card('Definition', 'half optional'), help = view.card('Commands', 'half optional')
  let isReader = false // only admins get a definition, and each refusal is a line of the audit trail
  const whole = async () => {
    try {
      /** @type {Rule} */
      const r = await view.json(path)
      show(definition, ...Object.entries({ Pattern: r.pattern, Condition: r.condition, 'State machine': r.flow })
        .flatMap(([title, value]) => (value ? [note(title), code(value)] : [])), !r.pattern && !r.condition && note('The rule takes every event.'))
      return r
    } catch (error) {
      if (!isForbidden(error)) throw error
      isReader = true
      show(definition, note(reason(error)))
      return listed(view, name)
    }
  }
  view.watch(body, async () => {
    const r = await (isReader ? listed(view, name) : whole())
    show(help, commands([['Show all of the rule', 'sluice rule show ' + quoted(name)], !r.enabled && ['Let it continue', 'sluice rule enable ' + quoted(name)],
      r.deadLetters > 0 && ['Send its dead letters again', 'sluice deadletter redrive --rule ' + quoted(name)]]))
    return [tiles([['State', badge(r.state)], ['Lag', seconds(r.lagSeconds)], ['Delivered', number(r.delivered)],
      ['Failed attempts', number(r.failedAttempts)], ['Events given up', number(r.failed)], ['Dead letters', letters(r)], ['Redriven', number(r.redriven)],
      r.executions ? ['Mean execution', seconds(r.executions.succeeded + r.executions.failed > 0 ? r.executions.meanSeconds : null)] : false,
      r.executions ? ['Caught failures', number(r.executions.caught)] : false]),
    facts([['Target', r.target], ['Alarm', r.alarm?.summary], ['Last error', bad(r.error)], [zoned('Failed at'), r.error && moment(r.errorTime)],
      [zoned('Resumes at'), moment(r.resumesTime)]])]
  })
  view.watch(recent, async () => {
    /** @type {{ executions: Execution[], note: string }} */
    const answer = await view.json(path + '/executions', { limit: 20 })
    return [caution(answer.note), table(answer.executions, 'No execution is recorded. Successes are only sampled.', [
      [zoned('Begun'), x => link(moment(x.begunTime) || 'steps', 'execution', { id: x.ingestionId, rule: name }), 'whole'], ['Outcome', x => badge(x.outcome)],
      ['Attempts', x => x.attempts, 'number'], ['Took', x => x.begunTime && x.endedTime && seconds(unix(x.endedTime) - unix(x.begunTime)), 'number'],
      ['Error', x => x.error, 'text'], ['Why', x => why(x.ingestionId), 'number']])]
  }, 5000)
}

/** The calls that this node has made. @param {import('../metrics.js').Metrics} now */
function functions(now) {
  /** @param {string} metric @param {string} name */
  const of = (metric, name) => now.of('function_' + metric).find(s => s.labels.function === name)?.value ?? 0
  /** @param {number} n */
  const trouble = n => (n > 0 ? bad(number(n)) : '0')
  const names = now.of('function_calls_total').filter(s => s.value > 0).map(s => s.labels.function).sort()
  if (names.length === 0 && now.sum('executions_started_total') === 0) return []
  const leader = now.sum('cluster_leader_node')
  return [table(names, 'This node has called no function since it started.', [
    ['Function', f => make('b', {}, f), 'text'], ['Calls', f => number(of('calls_total', f)), 'number'],
    ['Errors', f => trouble(of('errors_total', f)), 'number'], ['Sent to another address', f => trouble(of('failovers_total', f)), 'number'],
    ['Mean duration', f => seconds(of('duration_seconds_sum', f) / of('calls_total', f)), 'number']]),
  note('Each node counts its own calls since its start.', leader > 0 && ` Node ${leader} leads, and makes them now.`)]
}

/** @param {import('../view.js').View} view */
export function rules(view) {
  if (view.query.name) return one(view, view.query.name)
  view.watch(view.card(''), async () => {
    /** @type {{ rules: Rule[], note: string }} */
    const answer = await view.json('/rules')
    return [caution(answer.note), table(answer.rules, 'There are no rules. "sluice rule set" makes one.', [
      ['Name', r => link(make('b', {}, r.name), 'rules', { name: r.name })], ['State', r => badge(r.state)], ['Target', r => r.target],
      ['Lag', r => seconds(r.lagSeconds), 'number'], ['Delivered', r => number(r.delivered), 'number'],
      ['Failed attempts', r => number(r.failedAttempts), 'number'], ['Caught', r => r.executions && number(r.executions.caught), 'number'],
      ['Given up', r => number(r.failed), 'number'], ['Dead letters', letters, 'number'], ['Last error', r => r.error, 'text']])]
  })
  const calls = view.card('Functions', 'optional')
  follow(view.signal, now => show(calls, ...functions(now)))
}
