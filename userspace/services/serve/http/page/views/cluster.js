// cluster.js - the nodes of each region, and the commands that suit the cluster's state.
import { bad, badge, commands, facts, make, note, show } from '../elements.js'
import { bytes, clock, count, number, seconds, sentence } from '../format.js'
import { isForTrying, takesEvents } from '../metrics.js'
import { isSilence } from '../requests.js'

const BEHIND_ENTRIES = 10000 // as in cluster/node/change.c

/** The node's last answer, for the time when it is down. @type {Cluster | undefined} */
let known
/** @param {Cluster} c */
export const remember = c => (known = c)

/** @param {Member} m */
const isSilent = m => m.silent !== undefined
/** @param {Region} r */
const isDown = r => r.answer <= r.members / 2
/** The node gives a time of 0 if it does not know it. @param {number} n @param {number} s */
const entries = (n, s) => count(n, 'entry', 'entries') + (s > 0 ? ` (${seconds(s)})` : '')
/** Does it answer, and have nearly all of the log? @param {Member} m */
const isReady = m => ['leader', 'follower', 'standby'].includes(m.role) && (m.lagEntries ?? Infinity) <= BEHIND_ENTRIES

/** It is a problem in its last 14 days. @param {Member} m */
function certificate(m) {
  if (m.certificateUntil === 0) return 'none'
  const text = `until ${clock(m.certificateUntil).slice(0, 10)}` + (m.certificateEndsWith && `, as its CA ${m.certificateEndsWith}`)
  return m.certificateUntil - Date.now() / 1000 < 14 * 86400 ? bad(text) : text
}

/** @param {string} host */
const isLoopback = host => /^(localhost$|127\.|\[::1\]$)/.test(host)

/** Where a member serves its console. A certificate is for the host of the peer address. @param {Member | undefined} m */
function consoleOf(m) {
  const address = URL.parse(m?.httpUrl ?? ''), host = m?.address.replace(/:\d+$/, '')
  if (!address || !host) return null
  const isAny = ['0.0.0.0', '[::]'].includes(address.hostname)
  if (isAny || (address.protocol === 'https:' && !isLoopback(address.hostname))) address.hostname = host
  return address
}

/**
 * A browser that comes through a proxy or a tunnel is unlikely to reach the nodes' own addresses, and loopback is its own machine.
 * @param {Cluster} c @param {Member} m @param {string} hash
 */
function linkTo(c, m, hash) {
  const own = consoleOf(c.members.find(self => self.node === c.node)), other = consoleOf(m)
  const isDirect = own?.protocol === location.protocol && own.port === location.port && isLoopback(own.hostname) === isLoopback(location.hostname)
  const isHidden = other && isLoopback(other.hostname) && !(isLoopback(location.hostname) && isLoopback(m.address))
  return isDirect && other && !isHidden ? new URL(hash || '#', other).href : undefined
}

/** Links to the same view at the other nodes. @param {string} hash */
export function consoles(hash) {
  const c = known
  return c?.members.filter(m => m.node !== c.node && linkTo(c, m, hash)).map(m => make('a', { href: linkTo(c, m, hash) }, `node ${m.node}`)) ?? []
}

/** @param {Cluster} c @param {Member} m */
function consoleLink(c, m) {
  const href = linkTo(c, m, '#/cluster'), host = consoleOf(m)?.host
  return m.node === c.node ? 'this one' : href ? make('a', { href }, host) : host
}

/** Without this node, the page knows nothing about the others. @param {Cluster} c */
const lastMembers = c => make('section', { class: 'card' }, make('h2', {}, 'Last known nodes'), make('div', { class: 'members' }, ...c.members.map(m => {
  const state = m.node === c.node ? 'down' : 'unknown'
  return make('div', { class: 'member ' + state }, make('h3', {}, `node ${m.node} `, badge(state)), facts([['Address', m.address], ['Console', consoleLink(c, m)]]))
})))

/** @param {Cluster} c @param {Member} m */
function member(c, m) {
  const lag = m.lagEntries === undefined || m.role === 'fenced' ? 'not known' : m.lagEntries > 0 ? entries(m.lagEntries, m.lagSeconds) : 'none'
  return make('div', { class: isSilent(m) ? 'member silent' : 'member' }, make('h3', {}, `node ${m.node} `, badge(m.role)),
    facts(isSilent(m) ? [['Address', m.address], ['Problem', m.silent]]
      : [['Address', m.address], ['Zone', m.zone], ['Version', m.release], ['Certificate', certificate(m)],
        ['Last index', number(m.lastIndex)], ['Lag', lag], ['Disk', bytes(m.diskFreeBytes) + ' free'], ['Console', consoleLink(c, m)]]))
}

/** A silent member does not say its region, but only those of the active one vote. 0: it is not known. @param {Cluster} c @param {Member} m */
function regionOf(c, m) {
  if (!isSilent(m)) return m.region
  if (c.regions.length === 0) return c.members.find(other => !isSilent(other))?.region ?? 0
  const alike = c.members.filter(other => isSilent(other) && other.voter === m.voter).length
  return c.regions.find(r => r.active === m.voter && r.members - r.answer === alike)?.region ?? 0
}

/** @param {Region} r */
function regionNote(r) {
  if (isDown(r)) return bad(`${r.members - r.answer} of its ${r.members} nodes do not answer.`)
  if (r.active) return 'Its nodes vote.'
  if (r.lossEntries === undefined) return 'What a failover to it would lose is not known.'
  return r.lossEntries === 0 ? 'A failover to it would lose nothing now.'
    : `A failover to it would lose ${entries(r.lossEntries, r.lossSeconds)} now.`
}

/** @param {Cluster} c */
const regions = c => [...new Set(c.members.map(m => regionOf(c, m)))].toSorted().map(region => {
  const state = c.regions.find(r => r.region === region)
  return make('section', { class: 'card region' },
    make('h2', {}, region === 0 ? 'Other nodes' : `Region ${region}` + (state ? (state.active ? ', active' : ', standby') : '')),
    state && note(regionNote(state)), make('div', { class: 'members' }, ...c.members.filter(m => regionOf(c, m) === region).map(m => member(c, m))))
})

/** A node that starts again catches up by itself. @param {Cluster} c @param {number[]} nodes @returns {[string, string][]} */
function restart(c, nodes) {
  const which = (nodes.length > 1 ? 'nodes ' : 'node ') + nodes.join(', ')
  /** @type {[string, string][]} */
  const list = [[`Start ${which} again, on ${nodes.length > 1 ? 'their machines' : 'its machine'}`, 'systemctl start sluiced'],
    [`Find out there why ${which} stopped`, 'journalctl -u sluiced -n 50']]
  if (c.members.every(m => !m.address || m.address.startsWith('127.'))) list.push([`Start ${which} again, if "sluice dev" runs this cluster`, 'sluice dev start'])
  return list
}

/** What brings the cluster back. @param {Cluster} c @returns {[string, string][]} */
function remedies(c) {
  const standby = c.regions.find(r => !r.active), active = c.regions.find(r => r.active), silent = c.members.filter(isSilent)
  /** @type {[string, string][]} */
  const list = []
  if (c.role === 'waiting') list.push(['Make a cluster of three waiting nodes', 'sluice cluster init 1=HOST:7401 2=HOST:7401 3=HOST:7401'])
  if (c.leader === 0 && standby && active && isDown(active) && !isDown(standby))
    list.push(dryRun(standby), [`Continue in region ${standby.region}, if region ${active.region} is lost`, `sluice cluster failover --to ${standby.region}`])
  if (silent.length > 0) list.push(...restart(c, silent.map(m => m.node)))
  if (c.leader !== 0 && (c.regions.some(isDown) || c.members.some(m => m.role === 'fenced')))
    list.push(['Wait until the lost region is back, and has the log', 'sluice cluster rejoin'])
  return list
}

/** @param {Region} to @returns {[string, string]} */
const dryRun = ({ region }) => [`See what a failover would lose; at a node of region ${region}`, `sluice cluster failover --to ${region} --dry-run`]

/** The changes that the leader would carry out now. It makes one at a time. @param {Cluster} c @returns {[string, string][]} */
function changes(c) {
  const standby = c.regions.find(r => !r.active), voters = c.members.filter(m => m.voter)
  const next = Math.max(0, ...c.members.map(m => m.node)) + 1
  /** @type {[string, string][]} */
  const list = []
  if (c.members.some(m => m.change)) return list
  if (standby && standby.members >= 3 && c.members.every(m => m.voter || isReady(m)) && voters.filter(isSilent).length < 2)
    list.push([`Make region ${standby.region} the active one, without a loss`, `sluice cluster switchover --to ${standby.region}`])
  if (standby && !isDown(standby)) list.push(dryRun(standby))
  c.members.filter(m => isSilent(m) && !c.regions.some(isDown) && voters.every(other => other === m || isReady(other))).forEach(({ node }, i) =>
    list.push([`Only if node ${node} has lost its disk: put a new node in its place`, `sluice cluster replace ${node} ${next + i}=HOST:7401`]))
  if (voters.filter(isReady).length > 1) list.push(['Let another node lead', 'sluice cluster transfer'])
  if (c.members.length === 1) list.push(['Make three nodes of this one, which needs peer.listen', `sluice cluster add ${next}=HOST:7401 ${next + 1}=HOST:7401`])
  return list
}

/** The everyday commands that suit the cluster's state. @param {Cluster} c @returns {[string, string][]} */
function advice(c) {
  const list = c.leader !== 0 ? changes(c) : []
  if (c.leader !== 0 && isForTrying() && takesEvents()) list.push(['Send a thousand made-up events', 'sluice send --generate 1000'])
  if (c.leader !== 0) list.push(['Change a setting on all nodes', 'sluice config set KEY VALUE'],
    ['See what removing old events would free', "sluice log prune --before '90 days ago' --dry-run"])
  if (c.members.length > 0) list.push(['Copy the log of this running node', 'sluice backup /mnt/backup'])
  return [...list, ['Find what on this host will hurt the node', 'sluice doctor'], ['Collect everything that a colleague needs', 'sluice debug bundle sluice-debug.tar.gz']]
}

/** @param {import('../view.js').View} view */
export function cluster(view) {
  const urgent = view.card('What to do', 'optional'), body = view.card('', 'bare'), help = view.card('Commands', 'optional')
  view.watch(body, async () => {
    let c
    try {
      c = remember(await view.json('/cluster'))
    } catch (error) {
      if (!known || !isSilence(error) || view.signal.aborted) throw error
      show(urgent, commands(restart(known, [known.node])))
      show(help)
      return [lastMembers(known)]
    }
    show(urgent, remedies(c).length > 0 && commands(remedies(c)))
    show(help, note('This page changes nothing. Run these on the node\'s machine, as root if it is installed. With $SLUICE_PROFILE, all sluice commands but backup and doctor work anywhere.'), commands(advice(c)))
    return c.members.length === 0 && c.role !== 'waiting' ? c.problems.map(text => note(bad(sentence(text)))) : regions(c)
  }, 3000, 0)
}
