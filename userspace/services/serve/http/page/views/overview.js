// overview.js - this node now and in the last hour, and what became of the events that were sent to it.
import { bad, badge, bar, commands, link, make, note, show, table, tiles } from '../elements.js'
import { bytes, clock, moment, number, rate, seconds, short, zone, zoned } from '../format.js'
import { follow, isForTrying, past, perSecond, takesEvents } from '../metrics.js'
import { colour, plot, valueAxis, zoomOf, zoomText } from '../plot.js'

/** @typedef {import('../metrics.js').Metrics} Metrics */

/** @type {import('../format.js').Format} */
const milliseconds = ms => seconds(ms == null ? ms : ms / 1000)

/** Each line has its member of /history, its name and its colour. @type {[string, import('../format.js').Format, string[][]][]} */
const GRAPHS = [
  ['Events', rate, [['logEventsPerS', 'into the log', 'accent'], ['eventsPerS', 'through this node', 'blue']]],
  ['Latency', milliseconds, [['latencyP50Ms', 'median', 'accent'], ['latencyP99Ms', '99 %', 'blue']]],
  ['Not stored', rate, [['refusedPerS', 'refused', 'bad'], ['droppedPerS', 'datagrams dropped', 'warn'], ['duplicatesPerS', 'duplicates', 'muted']]],
  ['Lag', seconds, [['lagSeconds', 'behind the leader', 'accent'], ['ruleLagSeconds', 'of rules', 'blue']]]
]

/** Where an event can end: its colour, its name, and the metrics that count it. @type {[string, string, string[]][]} */
const ENDS = [
  ['good', 'stored', ['events_committed_total']],
  ['muted', 'duplicates', ['events_duplicate_total']],
  ['bad', 'refused', ['events_invalid_total', 'events_refused_total', 'events_conflict_total']],
  ['warn', 'under way', ['events_in_flight']],
  ['blue', 'unaccounted', ['events_unaccounted_total']]
]

/** The latency below which this part of the recent events was. @param {Metrics} now @param {number} part */
function latency(now, part) {
  const buckets = now.of('event_latency_seconds_bucket'), old = past[0].of('event_latency_seconds_bucket')
  const counts = buckets.map((bucket, i) => bucket.value - (old[i]?.value ?? 0))
  const all = counts.at(-1) ?? 0, at = counts.findIndex(n => n >= part * all)
  if (all <= 0 || at < 0) return '–'
  return at === buckets.length - 1 ? '> ' + seconds(Number(buckets[at - 1].labels.le)) : '< ' + seconds(Number(buckets[at].labels.le))
}

/** A node that waits for its cluster, or repairs its log, does not know what is committed. @param {Metrics} now */
const hasLog = now => now.sum('log_commit_index') > 0

/** @param {Metrics} now */
function figures(now) {
  const fullIn = now.sum('disk_time_to_full_seconds'), hasRules = now.sum('rules_enabled') > 0
  const hasSpill = now.sum('spill_bytes') > 0, spillFullIn = now.sum('spill_time_to_full_seconds')
  /** @param {string} name @param {string} view */
  const trouble = (name, view) => link(now.sum(name) > 0 ? bad(short(now.sum(name))) : '0', view)
  return tiles([
    ['Into the log', rate(hasLog(now) ? perSecond('log_events') : null)],
    ['Refused', rate(perSecond('events_refused_total', 'events_invalid_total'))],
    ['Events committed', short(hasLog(now) ? now.sum('log_events') : null)],
    hasSpill && ['Spilled events', bad(`${short(now.sum('spill_events'))} (${bytes(now.sum('spill_bytes'))})`)],
    hasSpill && ['Age of the spill', seconds(now.sum('spill_age_seconds'))],
    hasSpill && Number.isFinite(now.sum('spill_replay_seconds')) && ['Replay needs', seconds(now.sum('spill_replay_seconds'))],
    hasSpill && Number.isFinite(spillFullIn) && ['Spill is full in', seconds(spillFullIn)],
    ['Latency, median', latency(now, 0.5)],
    ['Latency, 99 %', latency(now, 0.99)],
    ['Stored', link(bytes(now.sum('tier_bytes')), 'archive')],
    ['Free on the disk', bytes(now.sum('disk_free_bytes'))],
    fullIn > 0 && Number.isFinite(fullIn) && ['Disk is full in', seconds(fullIn)],
    now.of('archive_events_at_risk').length > 0 && ['Not archived yet', link(short(now.sum('archive_events_at_risk')), 'archive')],
    hasRules && ['Delivered by rules', rate(perSecond('rule_events_delivered_total'))],
    hasRules && ['Rules that fail', trouble('rules_failing', 'rules')],
    hasRules && ['Dead letters', trouble('dead_letters', 'deadletters')],
    hasRules && ['Alarms raised', trouble('alarms_raised', 'alarms')]])
}

/** How to send events, while the cluster has none. @param {Metrics} now */
function firstSteps(now) {
  if (!hasLog(now) || now.sum('log_events') > 0 || !takesEvents()) return []
  const post = ['curl', location.origin + '/ingest', location.protocol === 'https:' && '--cacert ca.crt',
    sessionStorage.getItem('token') && '-H "Authorization: Bearer $TOKEN"', "-H 'Content-Type: application/json'"].filter(Boolean).join(' ')
  const trade = '{"type": "trade", "source": "demo", "id": "1", "timestamp": \'$(date +%s%N)\', "symbol": "AAPL", "price": 187.50, "size": 100}'
  /** @type {[string, string][]} */
  const ways = isForTrying() ? [['Send one trade over HTTP', `${post} -d '${trade}'`], ['Send a thousand made-up events', 'sluice send --generate 1000']]
    : [['Send events over HTTP, with a producer\'s token if the node needs one', `${post} --data-binary @events.json`]]
  return [commands([...ways, ['Load a file: CSV, JSON, Parquet or a vendor\'s format', 'sluice send trades.csv'], ['Collect from an exchange or a broker', 'sluice collect --help']]),
    note('"sluice send" uses port 7400 of its own machine, unless you add --address or --profile. The events then appear under ', link('Events', 'events'), '.')]
}

/** An equation and its bar. @param {string} name @param {number} came @param {[tone: string, name: string, n: number][]} parts */
function account(name, came, parts) {
  const there = parts.filter(part => part[2] > 0)
  let at = 0
  return make('div', { class: 'account' },
    make('p', {}, make('b', {}, name), ` ${number(came)} =`,
      ...there.flatMap(([tone, text, n], i) => [i > 0 ? ' + ' : ' ', make('span', { class: tone }, `${number(n)} ${text}`)])),
    bar(there.map(([tone, , n]) => [tone, 100 * ((at += n) - n) / came, 100 * n / came])))
}

/** @param {Metrics} now */
function ledger(now) {
  /** @param {string[]} names @param {string} type */
  const sum = (names, type) => names.flatMap(name => now.of(name)).reduce((n, sample) => n + (sample.labels.type === type ? sample.value : 0), 0)
  const rows = now.of('events_decoded_total').filter(sample => sample.value > 0)
    .map(({ labels: { type }, value }) => account(type, value, ENDS.map(([tone, text, names]) => [tone, text, sum(names, type)])))
  if (now.sum('datagrams_seen_total') > 0) {
    rows.push(account('datagrams', now.sum('datagrams_seen_total'), [['good', 'read', now.sum('datagrams_delivered_total')],
      ['muted', 'second copies', now.sum('second_copies')], ['bad', 'dropped', now.sum('datagrams_dropped_total')]]))
  }
  const wrong = now.of('ledger_balances').filter(part => part.value !== 1).map(part => part.labels.part)
  if (wrong.length > 0) return [...rows, note(bad(`These accounts do not balance: ${wrong.join(', ')}. "sluice ledger" shows them.`))]
  return rows.length > 0 ? [...rows, note('All accounts balance.')] : [make('p', { class: 'empty' }, 'No event has come to this node yet.')]
}

/** @param {Metrics} now */
function reasons(now) {
  const rows = [['events_rejected_total', 'events'], ['datagrams_dropped_total', 'datagrams'], ['tokens_refused_total', 'tokens']]
    .flatMap(([name, what]) => now.of(name).map(({ labels: { reason }, value }) => ({ reason, what, value })))
  return table(rows.filter(row => row.value > 0).toSorted((a, b) => b.value - a.value), 'Nothing was refused or dropped.', [
    ['Reason', r => link(r.reason, 'refusals', { reason: r.reason })], ['Of', r => r.what], ['Count', r => number(r.value), 'number']])
}

/** The memory budget and its users. @param {Metrics} now */
function memory(now) {
  const rows = now.of('memory_reserved_bytes').map(({ labels: { user } }, i) => ({ user, of: (/** @type {string} */ name) => now.of('memory_' + name)[i].value }))
  const users = table(rows, '', [['User', r => r.user], ['Reserved', r => bytes(r.of('reserved_bytes')), 'number'],
    ['Waiting', r => number(r.of('waiting_tasks')), 'number'], ['Refused', r => number(r.of('refusals_total')), 'number']])
  if (rows.length === 0) return [users]
  return [users, note(`The node uses ${bytes(now.sum('memory_used_bytes'))} of ${bytes(now.sum('memory_limit_bytes'))}. `,
    `Jobs and readers may reserve ${bytes(now.sum('memory_budget_bytes'))}.`)]
}

/** @param {Metrics} now */
function feeds(now) {
  const rows = now.of('line_up').map(({ labels, value: up }, i) => ({ labels, up, of: (/** @type {string} */ name) => now.of('line_' + name)[i].value }))
  return table(rows, '', [['Feed', r => r.labels.feed], ['Line', r => r.labels.line],
    ['State', r => badge(!r.up ? 'down' : r.of('silence_seconds') >= 2 ? 'silent for ' + seconds(Math.floor(r.of('silence_seconds'))) : 'receiving')],
    ['Datagrams', r => number(r.of('datagrams_total')), 'number'], ['First', r => number(r.of('first_total')), 'number'],
    ['Missed', r => number(r.of('missed_total')), 'number'], ['Lag', r => seconds(r.up && r.of('datagrams_total') > 0 ? r.of('lag_seconds') : null), 'number']])
}

/** @param {Feed[]} rows */
const collected = rows => table(rows, '', [['Feed', f => f.name], ['Collector', f => f.collector], ['State', f => badge(f.state)],
  ['Events', f => number(f.events), 'number'], ['Lost', f => number(f.lost), 'number'], ['Lag', f => seconds(f.state === 'live' ? f.lagMs / 1000 : null), 'number'],
  ['Reconnects', f => number(f.reconnects), 'number'], ['Spool', f => bytes(f.spoolBytes), 'number'],
  [zoned('Last error'), f => (f.errorTime ? make('span', {}, moment(f.errorTime), ' ', f.error) : f.error)]])

/** The failing streams and the last notice of a feed. @param {Feed} f */
const troubles = f => [f.failingStreams > 0 && note(`Failing streams in ${f.name} of ${f.collector}: ${f.failingStreams}. `, bad(f.failure ?? '')),
  f.noticeTime !== undefined && note(`Notice for ${f.name} of ${f.collector}, `, moment(f.noticeTime), ` ${zone}: ${f.notice}`)]

/** @param {Feed[]} rows */
const collectorsOf = rows => [collected(rows), ...rows.flatMap(troubles)]

/** The values that no line reaches. @param {ArrayLike<number | null | undefined>} values */
const alone = values => Array.from(values).flatMap((value, i) => (value != null && values[i - 1] == null && values[i + 1] == null ? [i] : []))

/** @param {import('../view.js').View} view */
function graphs(view) {
  const said = view.card('', 'bare'), zoom = zoomOf(view.query.zoom)
  const places = GRAPHS.map(([title]) => view.card(title, 'half').appendChild(make('div', { class: 'plot', role: 'group', 'aria-label': title })))
  const plots = GRAPHS.map(([, format, lines], i) => plot(places[i], view.signal, range => view.go({ zoom: zoomText(range) }), {
    height: 170,
    padding: [8, 32, 0, 0],
    cursor: { y: false, sync: { key: 'overview', filters: { pub: type => type === 'mousemove' || type === 'mouseleave' } } },
    scales: {
      x: { range: (_, first, last) => (zoom ? [zoom[0], zoom[1]] : last ? [Math.min(first, last - 60), last] : [Date.now() / 1000 - 60, Date.now() / 1000]) },
      y: { range: (_, _low, high) => [0, 1.1 * high || 1] }
    },
    axes: [valueAxis(format)],
    series: [{ label: zone, value: (u, _value, _series, at) => u.data[0].length > 0 ? clock(u.data[0][at ?? -1] ?? u.data[0][u.data[0].length - 1]).slice(11, 19) : '–' },
      ...lines.map(([, label, tone], line) => /** @type {uPlot.Series} */ ({
        label, stroke: colour(tone), width: 1.5, fill: line === 0 ? () => colour(tone)() + '1c' : undefined,
        points: { show: false, size: 4, fill: colour(tone), filter: (u, series) => alone(u.data[series]) },
        value: (u, value, series, at) => format(at === null ? u.data[series][u.data[0].length - 1] : value)
      }))]
  }))
  view.watch(said, async () => {
    const history = await view.json('/history')
    plots.forEach((u, i) => {
      u.setData([history.timeS, ...GRAPHS[i][2].map(([member]) => history[member])])
      u.setLegend({ idx: u.cursor.idx ?? undefined })
    })
    return [zoom && note('The graphs are zoomed in. ', link('Show the last hour', 'overview'))]
  }, 5000)
}

/** @param {import('../view.js').View} view */
export function overview(view) {
  view.warnWhileStale()
  const first = view.card('Send your first events', 'optional'), top = view.card('', 'bare')
  graphs(view)
  const accounts = view.card('What became of the events', 'half'), refused = view.card('Refused or dropped', 'half')
  const lines = view.card('Multicast feeds', 'optional'), collectors = view.card('Collectors', 'optional')
  const budget = view.card('Memory', 'optional')
  let hasCollectors = false
  follow(view.signal, now => {
    show(first, ...firstSteps(now))
    show(top, figures(now))
    show(accounts, ...ledger(now))
    show(refused, reasons(now))
    show(lines, feeds(now))
    show(budget, ...memory(now))
    if (hasCollectors) return
    show(collectors, collected([]))
    hasCollectors = now.of('collector_state').length > 0
    if (hasCollectors) view.watch(collectors, async () => collectorsOf((await view.json('/feeds')).feeds))
  })
}
