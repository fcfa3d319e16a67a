// cluster.js - the nodes of each region, and the commands that suit the cluster's state.
import { bad, badge, commands, facts, make, note, show } from '../elements.js'
import { bytes, clock, count, number, seconds, sentence } from '../format.js'
import { isForTrying } from '../metrics.js'
import { isSilence } from '../requests.js'

/** The node's last answer, for the time when it is down. @type {Cluster | undefined} */
let known
/** @param {Cluster} c */
export const remember = c => (known = c)

/** @param {Member} m */
const isSilent = m => m.silent !== undefined
/** @param {Region} r */
const isDown = r => r.answer <= r.members / 2
/** @param {number} n */
const entries = n => count(n, 'entry', 'entries')

/** It is a problem in its last 14 days. @param {Member} m */
function certificate(m) {
  if (m.certificateUntil === 0) return 'none'
  const text = `until ${clock(m.certificateUntil).slice(0, 10)}` + (m.certificateEndsWith && `, as its CA ${m.certificateEndsWith}`)
  return m.certificateUntil - Date.now() / 1000 < 14 * 86400 ? bad(text) : text
}

/**
 * Members do not tell each other their HTTP ports. Other machines are taken to use this page's port, and nodes of one
 * machine to have consecutive ports, as those of `sluice dev` do.
 * @param {Cluster} c @param {Member} m @param {string} hash
 */
function consoleOf(c, m, hash) {
  /** @param {Member} [of] */
  const host = of => of?.address.replace(/:\d+$/, '')
  const address = new URL(hash || '#', location.href)
  if (host(m) === host(c.members.find(self => self.node === c.node))) address.port = String(Number(address.port) + m.node - c.node)
  else address.hostname = host(m) ?? ''
  return address
}

/** Links to the same view at the other nodes. @param {string} hash */
export function consoles(hash) {
  const c = known
  return c ? c.members.filter(m => m.node !== c.node).map(m => make('a', { href: consoleOf(c, m, hash).href }, `node ${m.node}`)) : []
}

/** @param {Cluster} c @param {Member} m */
function consoleLink(c, m) {
  const { href, host } = consoleOf(c, m, '#/cluster')
  return m.node === c.node ? 'this one' : make('a', { href }, host)
}

/** Without this node, the page knows nothing about the others. @param {Cluster} c */
const lastMembers = c => make('section', { class: 'card' }, make('h2', {}, 'Last known nodes'), make('div', { class: 'members' }, ...c.members.map(m => {
  const state = m.node === c.node ? 'down' : 'unknown'
  return make('div', { class: 'member ' + state }, make('h3', {}, `node ${m.node} `, badge(state)), facts([['Address', m.address], ['Console', consoleLink(c, m)]]))
})))

/** @param {Cluster} c @param {Member} m */
function member(c, m) {
  const lag = m.lagEntries === undefined ? 'not known' : m.lagEntries > 0 ? `${entries(m.lagEntries)}, ${seconds(m.lagSeconds)}` : 'none'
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
  if (r.lossEntries === undefined) return 'Without a leader, the loss of a failover is not known.'
  return r.lossEntries === 0 ? 'A failover to it would lose nothing now.'
    : `A failover to it would lose ${entries(r.lossEntries)} now, of ${seconds(r.lossSeconds)}.`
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

/** Those for the cluster's state come first. @param {Cluster} c @returns {[string, string][]} */
function advice(c) {
  const standby = c.regions.find(r => !r.active), active = c.regions.find(r => r.active)
  const next = Math.max(0, ...c.members.map(m => m.node)) + 1, silent = c.members.filter(isSilent).map(m => m.node)
  /** @type {[string, string][]} */
  const list = silent.length > 0 ? restart(c, silent) : []
  if (c.role === 'waiting') list.push(['Make a cluster of three waiting nodes', 'sluice cluster init 1=HOST:7401 2=HOST:7401 3=HOST:7401'])
  if (standby && active && !isDown(standby)) {
    const to = standby.region
    if (!isDown(active)) list.push([`Make region ${to} the active one, without a loss`, `sluice cluster switchover --to ${to}`])
    list.push([`See what a failover would lose; at a node of region ${to}`, `sluice cluster failover --to ${to} --dry-run`])
    if (isDown(active)) list.push([`Continue in region ${to}, if region ${active.region} is lost`, `sluice cluster failover --to ${to}`])
  }
  if (c.leader !== 0) {
    if (c.regions.some(isDown)) list.push(['Wait until the lost region is back, and has the log', 'sluice cluster rejoin'])
    else silent.forEach((node, i) =>
      list.push([`Only if node ${node} has lost its disk: put a new node in its place`, `sluice cluster replace ${node} ${next + i}=HOST:7401`]))
    if (c.members.length > 1) list.push(['Let another node lead', 'sluice cluster transfer'])
    else list.push(['Make three nodes of this one', `sluice cluster add ${next}=HOST:7401 ${next + 1}=HOST:7401`])
  }
  if (isForTrying()) list.push(['Send a thousand made-up events', 'sluice send --generate 1000'])
  return [...list,
    ['Change a setting on all nodes', 'sluice config set KEY VALUE'],
    ['Copy the log of this running node', 'sluice backup /mnt/backup'],
    ['See what removing old events would free', "sluice log prune --before '90 days ago' --dry-run"],
    ['Find what on this host will hurt the node', 'sluice doctor'],
    ['Collect everything that a colleague needs', 'sluice debug bundle sluice-debug.tar.gz']]
}

/** @param {import('../view.js').View} view */
export function cluster(view) {
  const body = view.card('', 'bare'), help = view.card('Commands', 'optional')
  view.watch(body, async () => {
    let c
    try {
      c = remember(await view.json('/cluster'))
    } catch (error) {
      if (!known || !isSilence(error) || view.signal.aborted) throw error
      show(help, commands(restart(known, [known.node])))
      return [lastMembers(known)]
    }
    show(help, note('This page changes nothing. Run these on the node\'s machine, as root if it is installed. With $SLUICE_PROFILE, all sluice commands but backup and doctor work anywhere.'), commands(advice(c)))
    return c.members.length === 0 && c.role !== 'waiting' ? c.problems.map(text => note(bad(sentence(text)))) : regions(c)
  }, 3000, 0)
}
