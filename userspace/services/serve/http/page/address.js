// address.js - what the address says: a view, its parameters, and the zone of its times.
import { url } from './elements.js'
import { setZone, spellingsOf, zone } from './format.js'
import { Refusal, ask } from './requests.js'

const CHECK_MS = 3000

/** By the names that users have given. @type {Map<string, string>} */
const checked = new Map()

/** Only `source` may be repeated. A name keeps its blanks, because it may have been stored with them. */
export function address() {
  const [, name, search] = /^#?\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [], parameters = new URLSearchParams(search)
  /** @type {Record<string, string | undefined>} */
  const query = Object.fromEntries(parameters)
  query['time-zone'] &&= query['time-zone'].replace(/^ (?=\d)/, '+') // a plus that was not escaped
  for (const key of ['from', 'to', 'time-zone']) query[key] &&= query[key].trim()
  return { name, query, sources: parameters.getAll('source').filter(Boolean) }
}

/** The zone's name as both the browser and the node know it, if they do. @param {string} name */
async function spelling(name) {
  for (const candidate of checked.has(name) ? [] : spellingsOf(name)) {
    try {
      await ask(url('/gaps', { limit: '0', 'time-zone': candidate }), AbortSignal.timeout(CHECK_MS))
      checked.set(name, candidate).set(candidate, candidate)
      break
    } catch (error) {
      if (!(error instanceof Refusal && error.status === 400)) return candidate // the next view asks again
    }
  }
  return checked.get(name)
}

/**
 * Takes the zone of the address, or else that of this step of the history, the tab's last one, or the cluster's. Then it writes
 * the zone into the address, so that this means the same in any browser. Returns a sentence if the address has an unknown zone.
 * @param {ReturnType<typeof address>} address @param {string | undefined} clusterZone @param {AbortSignal} signal
 */
export async function chooseZone({ name, query, sources }, clusterZone, signal) {
  const asked = query['time-zone'], known = asked && await spelling(asked)
  const own = known || await spelling(history.state?.zone ?? sessionStorage.getItem('zone') ?? '') || ''
  if (signal.aborted) return
  if (!setZone(own) && !setZone(clusterZone)) setZone('UTC')
  const isNamed = known || (!asked && (query.from || query.to) && (own || clusterZone))
  if (isNamed) query['time-zone'] = zone
  sessionStorage.setItem('zone', own)
  history.replaceState({ zone: own }, '', isNamed && asked !== zone ? url('#/' + name, { ...query, source: sources }) : undefined)
  return asked && !known && `The browser or the node knows no zone "${asked}". Times are in ${zone}.`
}
