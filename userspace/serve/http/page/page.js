// page.js - the operators' page: reads /metrics, /refusals, /gaps, /cluster, /settings, /events and /bars, and changes nothing.
// Every text from the node or an event becomes a text node, so it is never taken for markup.
'use strict'

const $ = id => document.getElementById(id)
const KEPT_S = 120
const number = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 })
const prices = new Intl.NumberFormat('en', { maximumSignificantDigits: 6 })

const past = [] // the figures of the last KEPT_S seconds, with their times

// --- elements -----------------------------------------------------------------------------------

function make(name, attributes, ...children) {
  const element = document.createElement(name)
  for (const [key, value] of Object.entries(attributes || {})) element.setAttribute(key, value)
  element.append(...children.map(child => (child instanceof Node ? child : String(child))))
  return element
}

function shape(name, attributes, text) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name)
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value)
  if (text !== undefined) element.textContent = text
  return element
}

// Leaves what has not changed, so that the focus and selected text stay, and a screen reader does not say it again.
function show(id, ...children) {
  const fresh = make('div', {}, ...children)
  if (fresh.innerHTML !== $(id).innerHTML) $(id).replaceChildren(...fresh.childNodes)
}

function say(id, text, kind = '') {
  $(id).className = kind
  show(id, text)
}

// Columns whose names are in `numbers` are on the right. Without rows, the table has only the sentence `none`.
function showTable(id, names, rows, none, numbers = []) {
  const row = (cells, kind) =>
    make('tr', {}, ...cells.map((cell, i) => make(kind, numbers.includes(names[i]) ? { class: 'number' } : {}, cell)))
  if (rows.length > 0) show(id, row(names, 'th'), ...rows.map(cells => row(cells, 'td')))
  else show(id, ...(none ? [make('tr', {}, make('td', { class: 'note' }, none))] : []))
}

const bytes = n => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let at = 0
  for (; n >= 1024 && at + 1 < units.length; at++) n /= 1024
  return number.format(n) + ' ' + units[at]
}
const seconds = s => (s < 1 ? number.format(s * 1000) + ' ms' : number.format(s) + ' s')

// --- requests -----------------------------------------------------------------------------------

class Refused extends Error {}

async function ask(path) {
  const token = sessionStorage.getItem('token')
  const answer = await fetch(path, {
    headers: token ? { Authorization: 'Bearer ' + token } : {}, signal: AbortSignal.timeout(15000)
  })
  if (answer.status === 401 || answer.status === 403) $('login').hidden = false
  if (!answer.ok) {
    const body = await answer.json().catch(() => ({}))
    throw new Refused(body.error || 'the node answers ' + answer.status)
  }
  $('login').hidden = true
  return answer
}

const reason = error => (error instanceof Refused ? error.message : 'The node does not answer. This page tries again.')
const json = async path => (await ask(path)).json()

// The text format of Prometheus: name{label="value",...} number
function figures(text) {
  const all = new Map()
  for (const line of text.split('\n')) {
    const parts = /^sluice_(\w+)(?:\{(.*)\})? (\S+)/.exec(line)
    if (!parts) continue
    const labels = {}
    for (const [, name, value] of (parts[2] || '').matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g))
      labels[name] = value.replace(/\\(.)/g, (_, c) => (c === 'n' ? '\n' : c))
    if (!all.has(parts[1])) all.set(parts[1], [])
    all.get(parts[1]).push({ labels, value: Number(parts[3]) })
  }
  // The second copy of a feed's datagram is no loss, so it gets a figure of its own.
  const drops = all.get('datagrams_dropped_total') || []
  all.set('second_copies', drops.filter(sample => sample.labels.reason === 'second_copy'))
  all.set('datagrams_dropped_total', drops.filter(sample => sample.labels.reason !== 'second_copy'))
  const of = name => all.get(name) || []
  return {
    of,
    one: name => (of(name)[0] || { value: 0 }).value,
    sum: name => of(name).reduce((sum, sample) => sum + sample.value, 0)
  }
}

// --- figures ------------------------------------------------------------------------------------

// A counter begins again when the node does, and the log may shrink.
const growth = (now, last, name) => Math.max(0, now.sum(name) - last.sum(name)) / ((now.at - last.at) / 1000 || 1)

// The latency below which this part of the events was, between two figures.
function latency(now, last, part) {
  const buckets = now.of('event_latency_seconds_bucket'), old = last.of('event_latency_seconds_bucket')
  const counts = buckets.map((bucket, i) => bucket.value - (old[i] ? old[i].value : 0))
  const all = counts.at(-1) || 0
  const at = counts.findIndex(count => count >= part * all)
  if (all <= 0 || at < 0) return '–'
  return at === buckets.length - 1 ? '> ' + seconds(Number(buckets[at - 1].labels.le)) : '< ' + seconds(Number(buckets[at].labels.le))
}

const TIERS = { segments: 'segments', packs: 'local packs', bucket: 'the bucket' }

function showTiles(now) {
  const fullIn = now.one('disk_time_to_full_seconds')
  const last = past.at(-2) || now
  const per = (...names) => short.format(names.reduce((sum, name) => sum + growth(now, last, name), 0)) + '/s'
  const tiles = [
    [per('log_events'), 'events into the log'],
    [per('events_refused_total', 'events_invalid_total'), 'refused'],
    [per('datagrams_dropped_total'), 'datagrams dropped'],
    [short.format(now.one('log_events')), 'events committed'],
    [latency(now, past[0], 0.5), 'latency, median'],
    [latency(now, past[0], 0.99), 'latency, 99 %'],
    ...now.of('tier_bytes').map(({ labels, value }) => [bytes(value), 'in ' + TIERS[labels.tier]]),
    [bytes(now.one('disk_free_bytes')), 'free on the disk'],
    [Number.isFinite(fullIn) ? short.format(fullIn / 86400) : '–', 'days until it is full']
  ]
  if (now.of('archive_newest_age_seconds').length > 0)
    tiles.push([seconds(Math.round(now.one('archive_newest_age_seconds'))), 'age of the newest archived event'])
  if (now.of('archive_events_at_risk').length > 0 || now.one('archive_problem') > 0)
    tiles.push(now.one('archive_problem') > 0 ? ['problem', 'see sluice archive status'] : [short.format(now.one('archive_events_at_risk')), 'events not archived yet'])
  if (now.one('rules_enabled') > 0) {
    tiles.push([per('rule_events_delivered_total'), 'delivered by rules'],
      [`${now.one('rules_failing')} of ${now.one('rules_enabled')}`, 'rules fail'],
      [short.format(now.one('dead_letters')), 'dead letters'], [short.format(now.one('alarms_raised')), 'alarms raised'])
  }
  show('tiles', ...tiles.map(([value, name]) => make('div', { class: 'tile' }, make('b', {}, value), make('span', {}, name))))
}

function showRate(now) {
  const svg = $('rate')
  const { width, height } = svg.getBoundingClientRect()
  const points = past.slice(1).map((then, i) => [then.at, growth(then, past[i], 'log_events')])
  const most = Math.max(1, ...points.map(point => point[1]))
  const x = at => width * (1 - (now.at - at) / 1000 / KEPT_S)
  const y = rate => height - 18 - (height - 34) * rate / most
  svg.setAttribute('viewBox', `0 0 ${width} ${height}`)
  svg.replaceChildren(
    ...[0, most].map(rate => shape('line', { class: 'grid', x1: 0, x2: width, y1: y(rate), y2: y(rate) })),
    shape('text', { x: 0, y: 11 }, short.format(most) + '/s into the log'),
    shape('text', { x: 0, y: height - 3 }, '2 minutes ago'),
    shape('text', { x: width, y: height - 3, 'text-anchor': 'end' }, 'now'),
    shape('polyline', { class: 'rate', points: points.map(([at, rate]) => x(at) + ',' + y(rate)).join(' ') }))
}

// Where an event can end: its colour, its name, and the figures that count it.
const ENDS = [
  ['committed', 'stored', ['events_committed_total']],
  ['duplicate', 'duplicates', ['events_duplicate_total']],
  ['refused', 'refused', ['events_invalid_total', 'events_refused_total', 'events_conflict_total']],
  ['waiting', 'under way', ['events_in_flight']],
  ['unknown', 'under way at a crash', ['events_unaccounted_total']]
]

// An equation and its bar. Each part is a colour, a name and a number.
function flow(name, came, parts) {
  const svg = shape('svg', { class: 'stack', viewBox: '0 0 100 10', preserveAspectRatio: 'none', 'aria-hidden': 'true' })
  const there = parts.filter(part => part[2] > 0)
  let at = 0
  for (const [kind, , n] of there) {
    svg.append(shape('rect', { class: kind, x: at, y: 0, width: 100 * n / came, height: 10 }))
    at += 100 * n / came
  }
  const sum = there.map(([, text, n]) => `${number.format(n)} ${text}`).join(' + ')
  return make('div', { class: 'flow' }, make('p', {}, make('b', {}, name), ` ${number.format(came)} = ${sum}`), svg)
}

function showLedger(now) {
  const of = (name, type) => (now.of(name).find(sample => sample.labels.type === type) || { value: 0 }).value
  const rows = now.of('events_decoded_total').filter(sample => sample.value > 0).map(({ labels: { type }, value }) =>
    flow(type, value, ENDS.map(([kind, text, names]) => [kind, text, names.reduce((sum, name) => sum + of(name, type), 0)])))
  if (now.one('datagrams_seen_total') > 0) {
    rows.push(flow('datagrams', now.one('datagrams_seen_total'), [
      ['committed', 'read', now.one('datagrams_delivered_total')], ['duplicate', 'second copies', now.one('second_copies')],
      ['refused', 'dropped', now.sum('datagrams_dropped_total')]]))
  }
  const legend = make('div', { class: 'legend' }, ...ENDS.slice(0, 4).map(([kind, text]) => {
    const mark = shape('svg', { viewBox: '0 0 1 1', 'aria-hidden': 'true' })
    mark.append(shape('rect', { class: kind, width: 1, height: 1 }))
    return make('span', {}, mark, ' ' + text)
  }))
  show('ledger', ...(rows.length > 0 ? [...rows, legend] : [make('p', {}, 'No event has come to this node yet.')]))
  const wrong = now.of('ledger_balances').filter(part => part.value !== 1).map(part => part.labels.part)
  if (wrong.length > 0) say('balance', `These accounts do not balance: ${wrong.join(', ')}. "sluice ledger" shows them.`, 'bad')
  else say('balance', rows.length > 0 ? 'All accounts balance.' : '', 'good')
  const reasons = [['events_rejected_total', 'events'], ['datagrams_dropped_total', 'datagrams'], ['tokens_refused_total', 'tokens']]
    .flatMap(([name, what]) => now.of(name).map(({ labels, value }) => [labels.reason, what, value]))
    .filter(row => row[2] > 0).sort((a, b) => b[2] - a[2])
  showTable('reasons', ['refused or dropped as', 'what', 'count'], reasons.map(([why, what, n]) => [why, what, number.format(n)]), '', ['count'])
}

function showLines(now) {
  const counts = ['datagrams', 'first', 'missed']
  $('feeds').hidden = now.of('line_up').length === 0
  showTable('lines', ['feed', 'line', ...counts, 'lag', 'state'], now.of('line_up').map(({ labels, value: up }, i) => {
    const of = name => now.of('line_' + name)[i].value
    const silence = of('silence_seconds')
    return [labels.feed, labels.line, ...counts.map(name => number.format(of(name + '_total'))), seconds(of('lag_seconds')),
      !up ? 'down: see sluice status' : silence >= 2 ? 'silent for ' + seconds(Math.floor(silence)) : 'receiving']
  }), '', [...counts, 'lag'])
}

function showRefusals({ refusals }) {
  $('refused').hidden = refusals.length === 0
  showTable('refusals', ['last (UTC)', 'sender', 'over', 'source', 'refused as', 'member', 'count', 'message'],
    refusals.map(r => [moment(r.last), (r.identity ? r.identity + ' at ' : '') + r.address, r.transport, r.source, r.reason, r.member,
      number.format(r.count), r.message]), '', ['count'])
}

function showGaps({ totals, gaps, more }) {
  const count = name => `${number.format(totals[name])} ${name}`
  $('gapped').hidden = totals.received === 0
  say('batches', `Batches of tracked producers: ${['received', 'recovered', 'missing', 'accepted'].map(count).join(', ')}. ` +
    `Open gaps: ${number.format(totals.open)}${more ? '; sluice gaps lists all' : ''}.`, totals.open > 0 ? 'bad' : '')
  showTable('gaps', ['producer', 'run', 'first', 'last', 'batches', 'from (UTC)', 'to (UTC)'],
    gaps.map(g => [g.producer, g.run, g.first, g.last, number.format(g.batches), moment(g.from), moment(g.to)]),
    '', ['run', 'first', 'last', 'batches'])
}

function showNode(now) {
  const info = (now.of('node_info')[0] || { labels: {} }).labels
  const role = (now.of('node_role').find(sample => sample.value === 1) || { labels: {} }).labels.role
  const names = [...$('query').type.options].map(option => option.value)
  $('environment').hidden = !info.environment
  $('environment').textContent = info.environment || ''
  const named = (name, unset) => (name && name !== unset ? ` (${name})` : '')
  show('node', `node ${info.node}${named(info.node_name, 'node1')}, region ${info.region}${named(info.region_name, 'local')}, ${role}`)
  document.title = `Node ${info.node} – Sluice`
  now.of('events_decoded_total').map(sample => sample.labels.type).filter(type => !names.includes(type))
    .forEach(type => $('query').type.append(make('option', { value: type }, type)))
}

async function refresh() {
  try {
    const now = figures(await (await ask('/metrics')).text())
    now.at = performance.now()
    while (past.length > 0 && now.at - past[0].at > KEPT_S * 1000) past.shift()
    past.push(now)
    showNode(now)
    showTiles(now)
    showRate(now)
    showLedger(now)
    showLines(now)
    const ready = await fetch('/health/ready', { signal: AbortSignal.timeout(15000) })
    if (ready.ok) say('health', 'takes events', 'good')
    else say('health', 'takes no events: ' + (await ready.json()).error, 'bad')
    $('main').classList.remove('stale')
  } catch (error) {
    say('health', reason(error), 'bad')
    $('main').classList.add('stale')
  }
}

// --- cluster and settings -----------------------------------------------------------------------

const isSilent = m => m.silent !== undefined
const entries = n => `${number.format(n)} ${n === 1 ? 'entry' : 'entries'}`

function member(m) {
  const lag = m.lagEntries === undefined ? 'lag not known'
    : m.lagEntries > 0 ? `behind by ${entries(m.lagEntries)}, ${seconds(m.lagSeconds)}` : 'up to date'
  const lines = isSilent(m) ? [m.silent] : [`log to ${number.format(m.lastIndex)}`, lag, `${bytes(m.diskFreeBytes)} free`]
  return make('div', { class: isSilent(m) ? 'member silent' : 'member' },
    make('b', {}, `node ${m.node}`), ` ${m.role}`,
    ...[m.address, ...lines].filter(line => line !== '').flatMap(line => [make('br'), line]))
}

// A silent member does not say its region, but only those of the active one vote. 0: it is not known.
function regionOf(c, m) {
  if (!isSilent(m)) return m.region
  if (c.regions.length === 0) return (c.members.find(other => !isSilent(other)) || { region: 0 }).region
  const alike = c.members.filter(other => isSilent(other) && other.voter === m.voter).length
  return (c.regions.find(r => r.active === m.voter && r.members - r.answer === alike) || { region: 0 }).region
}

function regionNote(state) {
  if (state.answer <= state.members / 2) return [`${state.members - state.answer} of its ${state.members} nodes do not answer.`, 'bad']
  if (state.active) return ['Its nodes vote.', '']
  if (state.lossEntries === undefined) return ['Without a leader, the loss of a failover is not known.', '']
  return [state.lossEntries === 0 ? 'A failover to it would lose nothing now.'
    : `A failover to it would lose ${entries(state.lossEntries)} now, of ${seconds(state.lossSeconds)}.`, '']
}

function showCluster(c) {
  const numbers = [...new Set(c.members.map(m => regionOf(c, m)))].sort()
  show('problems', ...c.problems.map(text => make('li', {}, text)), ...c.notes.map(text => make('li', { class: 'note' }, text)))
  show('regions', ...numbers.map(region => {
    const state = c.regions.find(r => r.region === region)
    const [note, kind] = state ? regionNote(state) : ['', '']
    return make('div', { class: 'region' },
      make('h3', {}, region === 0 ? 'Other nodes' : `Region ${region}` + (state ? (state.active ? ', active' : ', standby') : '')),
      make('p', { class: 'note ' + kind }, note),
      make('div', { class: 'nodes' }, ...c.members.filter(m => regionOf(c, m) === region).map(member)))
  }))
  show('commands', ...commands(c).flatMap(([what, command]) => [make('dt', {}, what),
    make('dd', {}, make('code', {}, ...words(command)), make('button', { type: 'button', 'aria-label': 'Copy: ' + command }, 'Copy'))]))
}

// A line may end between them, but not at a hyphen.
const words = command => command.split(' ').flatMap(word => [' ', make('span', {}, word)]).slice(1)

// Those for the cluster's state come first.
function commands(c) {
  const standby = c.regions.find(r => !r.active), active = c.regions.find(r => r.active)
  const isDown = r => r.answer <= r.members / 2
  const next = Math.max(0, ...c.members.map(m => m.node)) + 1
  const list = []
  if (c.members.length === 0) list.push(['Make a cluster of three waiting nodes', 'sluice cluster init 1=HOST:7401 2=HOST:7401 3=HOST:7401'])
  if (standby && active && !isDown(standby)) {
    const to = standby.region
    if (!isDown(active)) list.push([`Make region ${to} the active one, without a loss`, `sluice cluster switchover --to ${to}`])
    list.push([`See what a failover would lose; at a node of region ${to}`, `sluice cluster failover --to ${to} --dry-run`])
    if (isDown(active)) list.push([`Continue in region ${to}, if region ${active.region} is lost`, `sluice cluster failover --to ${to}`])
  }
  if (c.leader !== 0) {
    if (c.regions.some(isDown)) list.push(['Wait until the lost region is back, and has the log', 'sluice cluster rejoin'])
    else c.members.filter(isSilent).forEach((m, i) =>
      list.push([`Put a new node in the place of node ${m.node}`, `sluice cluster replace ${m.node} ${next + i}=HOST:7401`]))
    if (c.members.length > 1) list.push(['Let another node lead', 'sluice cluster transfer'])
    else list.push(['Make three nodes of this one', `sluice cluster add ${next}=HOST:7401 ${next + 1}=HOST:7401`])
  }
  return [...list,
    ['Send a thousand made-up events', 'sluice send --generate 1000'],
    ['Change a setting on all nodes', 'sluice config set KEY VALUE'],
    ['Copy the log of this running node', 'sluice backup /mnt/backup'],
    ['See what removing old events would free', "sluice log prune --before '90 days ago' --dry-run"],
    ['Find what on this host will hurt the node', 'sluice doctor'],
    ['Collect everything that a colleague needs', 'sluice debug bundle sluice-debug.tar.gz']]
}

// Only pages of localhost and HTTPS have a clipboard. Elsewhere, the text is selected for the keyboard.
async function copy(button) {
  const code = button.previousSibling
  getSelection().selectAllChildren(code)
  await navigator.clipboard?.writeText(code.textContent).catch(() => {})
}

let settings = { settings: [], changes: [] }

function showSettings() {
  showTable('settings', ['setting', 'value'],
    settings.settings.filter(s => !s.default || $('all-settings').checked).map(s => [s.key, s.value]),
    'All settings have their defaults.')
  showTable('changes', ['time', 'setting', 'value', 'by'],
    [...settings.changes].reverse().map(s => [new Date(s.timeMs).toLocaleString(), s.key, s.value || '(default)', s.by]),
    'No setting was changed yet.')
}

async function refreshSlowly() {
  await Promise.all([
    json('/cluster').then(showCluster, error => show('problems', make('li', {}, reason(error)))),
    json('/refusals').then(showRefusals, () => { /* refresh() says it */ }),
    json('/gaps?limit=50').then(showGaps, () => { /* refresh() says it */ }),
    json('/settings').then(answer => { settings = answer; showSettings() }, () => { /* refresh() says it */ })])
}

// --- events -------------------------------------------------------------------------------------

const ROWS = 50
const BARS_MAX = 120
const BUSY_PER_S = 5000
const MINUTES = { '1m': 1, '5m': 5, '1h': 60, '1d': 1440 }
const sides = (bid, ask) => (bid === undefined && ask === undefined ? '' : `${bid ?? '–'} / ${ask ?? '–'}`)
const price = e => e.price ?? e.close ?? (e.cancels && `cancels ${e.cancels}`) ?? sides(e.bidPrice ?? e.bids?.[0]?.price, e.askPrice ?? e.asks?.[0]?.price)
const size = e => e.size ?? e.volume ?? sides(e.bidSize ?? e.bids?.[0]?.size, e.askSize ?? e.asks?.[0]?.size)
const moment = time => time.slice(time.startsWith(new Date().toISOString().slice(0, 10)) ? 11 : 0, 23).replace('T', ' ')
const minute = time => time.slice(0, 16).replace('T', ' ')

function showEvents(events) {
  showTable('events', ['time (UTC)', 'type', 'symbol', 'price', 'size', 'source', 'id', 'risk', 'place'],
    events.map(e => [moment(e.timestamp), e.type, e.symbol || '', price(e), size(e), e.source, e.id,
      e.risk ?? '', e.ingestionId]), '', ['price', 'size', 'risk'])
}

// Candles, and below them the volumes.
function showBars(bars) {
  const svg = $('bars')
  svg.toggleAttribute('hidden', bars.length === 0)
  if (bars.length === 0) return
  const { width, height } = svg.getBoundingClientRect()
  const right = width - 64, bottom = height - 20
  const low = Math.min(...bars.map(b => b.low)), high = Math.max(...bars.map(b => b.high))
  const most = Math.max(...bars.map(b => b.volume)) || 1
  const step = right / bars.length, body = Math.max(1, Math.min(14, step * 0.7))
  const y = value => 8 + (bottom - 70) * (high === low ? 0.5 : (high - value) / (high - low))
  svg.setAttribute('viewBox', `0 0 ${width} ${height}`)
  svg.replaceChildren(
    ...[...new Set([high, (high + low) / 2, low])].flatMap(value => [
      shape('line', { class: 'grid', x1: 0, x2: right, y1: y(value), y2: y(value) }),
      shape('text', { x: right + 6, y: y(value) + 4 }, prices.format(value))]),
    ...bars.flatMap((b, i) => {
      const x = (i + 0.5) * step, kind = b.close >= b.open ? 'up' : 'down', tall = 45 * b.volume / most
      const candle = shape('rect', { class: kind, x: x - body / 2, y: y(Math.max(b.open, b.close)), width: body,
        height: Math.max(1, Math.abs(y(b.open) - y(b.close))) })
      candle.append(shape('title', {}, `${minute(b.time)}: ${b.open} to ${b.close}, ${b.trades ? `${b.trades} trades, ` : ''}volume ${b.volume}`))
      return [shape('line', { class: kind, x1: x, x2: x, y1: y(b.high), y2: y(b.low) }), candle,
        shape('rect', { class: 'volume', x: x - body / 2, y: bottom - tall, width: body, height: tall })]
    }),
    shape('text', { x: right + 6, y: bottom - 36 }, short.format(most)),
    shape('text', { x: right + 6, y: bottom }, 'volume'),
    shape('text', { x: 0, y: height - 4 }, minute(bars[0].time)),
    shape('text', { x: right, y: height - 4, 'text-anchor': 'end' }, minute(bars.at(-1).time)))
}

// The newest stored bars that are as long as this one. Months differ by up to a tenth.
async function storedBars(newest, form) {
  const filter = new URLSearchParams([...form].filter(([key, value]) => value !== '' && key !== 'type' && key !== 'length'))
  const { events } = await json(`/events?limit=${10 * BARS_MAX}&order=newest&type=_bar&${filter}`)
  return events.filter(e => Math.abs(e.lengthNs / newest.lengthNs - 1) < 0.11).slice(0, BARS_MAX)
    .map(e => ({ ...e, time: e.timestamp })).reverse()
}

// The bars that end with this event. A query for all of them would read the whole log.
async function barsUntil(event, form) {
  const ms = MINUTES[form.get('length')] * 60000
  const first = (Math.floor(Date.parse(event.timestamp.slice(0, 23) + 'Z') / ms) - BARS_MAX + 1) * ms
  const filter = new URLSearchParams([...form].filter(([key, value]) => value !== '' && key !== 'type'))
  if (event.lengthNs) filter.set('type', '_bar')
  if (!filter.has('from')) filter.set('from', new Date(first).toISOString())
  return (await json('/bars?' + filter)).bars.slice(-BARS_MAX)
}

// Stored bars are joined if several of them make one of the chosen length.
function chartOf(newest, form) {
  const parts = MINUTES[form.get('length')] * 60e9 / newest.lengthNs
  return newest.lengthNs && !(parts > 1 && Number.isInteger(parts)) ? storedBars(newest, form) : barsUntil(newest, form)
}

// The next events that are committed. On a busy node, a query for the newest ones would first have to index the end of
// the log, which takes seconds of the time that the node needs for events.
async function sample() {
  const reader = (await ask('/subscribe?format=ndjson')).body.pipeThrough(new TextDecoderStream()).getReader()
  const end = setTimeout(() => reader.cancel(), 2000)
  let text = ''
  for (let piece; text.split('\n', ROWS + 1).length <= ROWS && !(piece = await reader.read()).done;) text += piece.value
  clearTimeout(end)
  await reader.cancel()
  return text.split('\n', ROWS + 1).slice(0, -1).map(line => JSON.parse(line)).filter(e => !e.error).reverse()
}

const isBusy = () => past.length > 1 && growth(past.at(-1), past.at(-2), 'log_events') > BUSY_PER_S

let asked = new FormData($('query')) // as it was submitted last, and not as it is being typed

async function find() {
  const form = asked
  const filter = new URLSearchParams([...form].filter(([key, value]) => value !== '' && key !== 'length'))
  let events = [], bars = [], problem = '', gaps = 0, order = 'The newest come first.'
  try {
    if (filter.size === 0 && isBusy()) events = await sample()
    if (events.length > 0) order = 'These are a sample of the newest.'
    else ({ events, gaps = 0 } = await json(`/events?limit=${ROWS}&order=newest&${filter}`))
    if (form.get('symbol') !== '' && events.length > 0) bars = await chartOf(events[0], form)
  } catch (error) {
    problem = reason(error)
  }
  if (form !== asked) return // the answer to a newer question counts
  const warning = gaps > 0 ? ' Events may be missing: this time has open gaps.' : ''
  say('found', problem || (events.length > 0 ? order + (form.get('symbol') ? '' : ' Give a symbol for a chart.')
    : filter.size > 0 ? 'There is no such event.' : 'The log has no events yet.') + warning, problem ? 'bad' : 'note')
  showEvents(events)
  showBars(bars)
}

// --- the page -----------------------------------------------------------------------------------

// Each begins again when the last one has ended, so a slow node gets no more requests. `times` makes the pause longer
// after work that took long: a query may read much of the log, and the node needs its time for events.
async function repeat(work, pause, times = 0) {
  for (;;) {
    const begun = performance.now()
    if (!document.hidden) await work().catch(reportError)
    await new Promise(resolve => setTimeout(resolve, Math.max(pause, Math.min(20000, times * (performance.now() - begun)))))
  }
}

$('query').addEventListener('submit', event => {
  event.preventDefault()
  asked = new FormData($('query'))
  find()
})
$('commands').addEventListener('click', event => { if (event.target.matches('button')) copy(event.target) })
$('all-settings').addEventListener('change', showSettings)
$('login').addEventListener('submit', event => {
  event.preventDefault()
  sessionStorage.setItem('token', $('token').value.trim())
  $('token').value = ''
  refresh().then(refreshSlowly).then(find)
})
repeat(refresh, 1000)
repeat(refreshSlowly, 3000)
// It begins when the second figures have said whether the node is busy.
setTimeout(repeat, 1300, async () => { if ($('live').checked) await find() }, 2000, 50)
