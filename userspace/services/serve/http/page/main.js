// main.js - the frame: the navigation, the header with the worst problem, and the view that the address names.
import { address, chooseZone } from './address.js'
import { badge, command, link, loading, make, show, url } from './elements.js'
import { sentence, zone } from './format.js'
import { record } from './metrics.js'
import { Refusal, ask, isSilence, reason, repeat } from './requests.js'
import { View } from './view.js'
import { alarms } from './views/alarms.js'
import { archive } from './views/archive.js'
import { audit } from './views/audit.js'
import { cluster, consoles, remember } from './views/cluster.js'
import { coverage } from './views/coverage.js'
import { deadLetters } from './views/dead_letters.js'
import { events } from './views/events.js'
import { execution } from './views/execution.js'
import { gaps } from './views/gaps.js'
import { overview } from './views/overview.js'
import { refusals } from './views/refusals.js'
import { rules } from './views/rules.js'
import { settings } from './views/settings.js'
import { subscriptions } from './views/subscriptions.js'
import { symbols } from './views/symbols.js'
import { story } from './views/why.js'

const TOKEN_LENGTH_MAX = 8192 // as JWT_BYTES_MAX

/** @type {{ name: string, title: string, open: (view: View) => void, group?: string, below?: string, subject?: string, hasRange?: boolean }[]} */
const VIEWS = [
  { name: 'overview', title: 'Overview', open: overview },
  { name: 'cluster', title: 'Cluster', open: cluster },
  { name: 'symbols', title: 'Symbols', open: symbols, group: 'Data' },
  { name: 'events', title: 'Events', open: events, hasRange: true },
  { name: 'why', title: 'Why', open: story },
  { name: 'refusals', title: 'Refusals', open: refusals },
  { name: 'coverage', title: 'Coverage', open: coverage, hasRange: true },
  { name: 'gaps', title: 'Gaps', open: gaps, hasRange: true },
  { name: 'rules', title: 'Rules and flows', open: rules, group: 'Delivery', subject: 'name' },
  { name: 'execution', title: 'Execution', open: execution, below: 'rules' },
  { name: 'deadletters', title: 'Dead letters', open: deadLetters, subject: 'rule' },
  { name: 'alarms', title: 'Alarms', open: alarms },
  { name: 'subscriptions', title: 'Subscriptions', open: subscriptions, subject: 'name' },
  { name: 'archive', title: 'Archive', open: archive, group: 'Records' },
  { name: 'audit', title: 'Audit trail', open: audit, hasRange: true },
  { name: 'settings', title: 'Settings', open: settings }
]

/** @param {string} id */
const $ = id => /** @type {HTMLElement} */ (document.getElementById(id))
/** @param {string} name */
const named = name => VIEWS.find(view => view.name === name)

/** @type {Problem[]} the worst first */
let problems = []
let leftOut = 0
let current = VIEWS[0]
/** @type {Record<string, string | undefined>} */
let query = {}
/** The last range, which the menu carries to the views that have one. @type {Query} */
let range = {}
let leaving = new AbortController()
let session = new AbortController() // it ends when the node refuses the user
let isAdmitted = false // the node has accepted the user of this session
/** @type {string | undefined} */
let clusterZone

/** The address of a problem's cause. @param {Problem} problem */
function cause(problem) {
  const { name, subject } = named(problem.view) ?? VIEWS[0]
  return url('#/' + name, subject ? { [subject]: problem.subject } : {})
}

/** The overview has all problems. Each other view has its own, and that of one rule only the rule's. */
function showProblems() {
  const isAll = current === VIEWS[0], subject = query[current.subject ?? '']
  const shown = problems.filter(p => isAll || (p.view === current.name && (!subject || p.subject === subject)))
  show($('problems'), ...shown.map(p => make('div', { class: 'problem ' + p.severity },
    make('p', {}, badge(p.severity), ' ', isAll && p.view !== current.name ? make('a', { href: cause(p) }, p.text) : p.text),
    p.command && command(p.command))), isAll && leftOut > 0 && make('p', { class: 'note' }, `There are ${leftOut} more problems.`))
  show($('nav'), ...VIEWS.filter(view => !view.below).flatMap(({ name, title, group, hasRange }) => {
    const worst = problems.find(p => p.view === name && p.severity !== 'info')
    return [group && make('span', {}, group), make('a', {
      href: url('#/' + name, hasRange ? range : {}), class: worst?.severity, title: worst?.text, 'aria-current': name === (current.below ?? current.name) && 'page'
    }, title)]
  }))
}

/** @param {AbortSignal} signal */
async function checkHealth(signal) {
  const [answer, unready] = await Promise.all([ask('/problems', signal).then(a => a.json()),
    ask('/health/ready', signal).then(() => '', error => { if (error instanceof Refusal) return error.message; throw error })])
  leftOut = answer.leftOut
  problems = answer.problems.map((/** @type {Problem} */ p) => ({ ...p, text: sentence(p.text) }))
  if (unready && problems[0]?.severity !== 'critical')
    problems.unshift({ severity: 'critical', text: 'This node takes no events: ' + unready, view: 'cluster', command: 'sluice cluster status' })
  const [worst, ...others] = problems.filter(p => p.severity !== 'info')
  show($('health'), worst ? make('a', { class: 'pill ' + worst.severity, href: cause(worst), title: worst.text }, worst.text) : make('span', { class: 'pill' }, 'No problems'),
    others.length > 0 && link(`${others.length + leftOut} more`, 'overview'))
  $('main').classList.remove('stale')
  show($('down'))
  showProblems()
}

/** The figures on the page are old now. @param {unknown} error */
function showFailure(error) {
  show($('health'), make('span', { class: 'pill critical' }, reason(error)))
  $('main').classList.add('stale')
  if (!isSilence(error)) return
  const others = consoles(location.hash)
  $('node').querySelector('.role')?.replaceChildren(badge('down'))
  show($('down'), make('div', { class: 'problem critical' },
    make('p', {}, badge('down'), ' This node is down or unreachable, so its figures are old. ', link('Start it again', 'cluster'),
      others.length > 0 && ', or open another console:', ...others.flatMap((other, i) => [i > 0 ? ', ' : ' ', other]), '.')))
}

/** @param {AbortSignal} signal */
async function checkUser(signal) {
  /** @type {Identity} */
  const { name, role } = await (await ask('/whoami', signal)).json()
  const action = sessionStorage.getItem('token') ? 'Sign out' : role !== 'admin' && 'Sign in'
  show($('user'), (name || action) && make('span', { title: name }, make('b', {}, name || 'anonymous'), ', ' + role), action && make('button', { type: 'button' }, action))
}

/** Nothing is requested until there is a new token. @param {Refusal} refusal */
function askForToken({ status, message }) {
  const isFirstVisit = status === 401 && !sessionStorage.getItem('token')
  show($('rejected'), !isFirstVisit && make('span', { class: 'error' }, sentence(message) + '.'))
  sessionStorage.removeItem('token')
  isAdmitted = false
  session.abort()
  leaving.abort()
  $('view').replaceChildren()
  document.body.classList.add('anonymous')
  $('login').hidden = false
  $('token').focus()
}

/** @param {AbortSignal} signal */
async function checkNode(signal) {
  const now = record(await (await ask('/metrics', signal)).text())
  const info = now.of('node_info')[0]?.labels ?? {}
  const role = now.of('node_role').find(sample => sample.value === 1)?.labels.role
  /** @param {string} name @param {string} unset */
  const also = (name, unset) => (name && name !== unset ? ` (${name})` : '')
  show($('node'), info.environment && make('span', { class: 'badge' }, info.environment),
    ` node ${info.node}${also(info.node_name, 'node1')}, region ${info.region}${also(info.region_name, 'local')}, `, make('span', { class: 'role' }, role))
}

/** @param {AbortSignal} signal */
async function checkZone(signal) {
  /** @type {Settings} */
  const answer = await (await ask('/settings', signal)).json(), last = clusterZone
  clusterZone = answer.settings.find(setting => setting.key === 'time.zone')?.value || 'UTC'
  if (clusterZone !== last && clusterZone !== zone && !sessionStorage.getItem('zone')) openView()
}

async function openView() {
  if (!isAdmitted) return
  const opened = address(), { name } = opened
  const last = current, focused = $('view').contains(document.activeElement) ? document.activeElement : null
  current = named(name) ?? VIEWS[0]
  query = opened.query
  leaving.abort()
  const { signal } = leaving = new AbortController()
  document.title = current.title + ' – Sluice'
  show($('title'), current.title)
  $('login').hidden = true
  $('view').replaceChildren(loading())
  const fault = await chooseZone(opened, clusterZone, signal)
  if (signal.aborted) return
  if (current.hasRange) range = query.from || query.to ? { from: query.from, to: query.to, 'time-zone': zone } : {}
  showProblems()
  $('view').replaceChildren(...(fault ? [make('p', { class: 'error card' }, fault)] : []))
  if (name && !named(name)) $('view').append(make('p', { class: 'error card' }, `There is no view "${name}". This is the overview.`))
  current.open(new View({ ...opened, name: current.name }, $('view'), signal))
  if (current !== last) scrollTo(0, 0)
  if (!focused) return
  // The view is new, so the focus goes to the twin of the control that had it.
  const twin = [...$('view').querySelectorAll('input, select, button')].find(control => current === last && control.tagName === focused.tagName &&
    (control.getAttribute('name') ?? control.textContent) === (focused.getAttribute('name') ?? focused.textContent))
  const next = twin instanceof HTMLElement ? twin : $('main')
  next.focus({ preventScroll: true })
  if (twin instanceof HTMLInputElement && twin.type === 'text') twin.selectionStart = twin.value.length
}

/** @param {AbortSignal} signal */
const soon = signal => AbortSignal.any([signal, AbortSignal.timeout(10000)])

/** @param {AbortSignal} signal */
function admit(signal) {
  const ignore = () => { /* the header says it */ }
  isAdmitted = true
  repeat(signal, () => checkNode(soon(signal)), ignore, 1000)
  repeat(signal, () => checkZone(soon(signal)), () => { /* the views name the zone that they use */ }, 30000)
  repeat(signal, () => checkHealth(soon(signal)), showFailure, 2000)
  repeat(signal, async () => remember(await (await ask('/cluster', soon(signal))).json()), ignore, 10000)
  openView()
}

/** Each refused request is a line of the audit trail, so one request goes ahead of all others. */
function start() {
  session.abort()
  leaving.abort()
  const { signal } = session = new AbortController()
  isAdmitted = false
  document.body.classList.remove('anonymous')
  $('login').hidden = true
  $('view').replaceChildren(loading())
  repeat(signal, async () => {
    await checkUser(soon(signal))
    if (!isAdmitted) admit(signal)
  }, error => {
    // A proxy answers with 400 or 431 if the token is too long for it.
    if (error instanceof Refusal && [400, 403, 431].includes(error.status)) askForToken(error)
    else if (!isAdmitted) showFailure(error)
  }, 5000)
}

addEventListener('hashchange', openView)
addEventListener('unauthorized', event => askForToken(/** @type {CustomEvent} */ (event).detail))
$('user').addEventListener('click', ({ target }) => {
  if (!(target instanceof HTMLButtonElement)) return
  if (sessionStorage.getItem('token')) {
    sessionStorage.removeItem('token')
    location.reload() // so that the page forgets all that it has read
  } else {
    $('login').hidden = false
    $('token').focus()
  }
})
$('skip').addEventListener('click', () => $('main').focus())
$('login').addEventListener('submit', event => {
  const input = /** @type {HTMLInputElement} */ ($('token'))
  const token = input.value.replace(/[\s\p{Cf}]/gu, '') // copying adds blanks and invisible characters
  const fault = token.length > TOKEN_LENGTH_MAX ? `A token has at most ${TOKEN_LENGTH_MAX} characters.`
    : !/^[!-~]+$/.test(token) && 'A token has only letters, digits and punctuation of ASCII.'
  event.preventDefault()
  input.value = ''
  show($('rejected'), fault && make('span', { class: 'error' }, fault))
  if (fault) return
  sessionStorage.setItem('token', token)
  start()
})
// Only pages of localhost and HTTPS have a clipboard. Elsewhere, the text is selected for the keyboard.
$('main').addEventListener('click', ({ target }) => {
  const text = target instanceof Element && target.matches('.command button') && target.previousElementSibling
  if (!text) return
  getSelection()?.selectAllChildren(text)
  navigator.clipboard?.writeText(text.textContent).catch(() => {})
})
start()
