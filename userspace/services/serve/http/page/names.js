// names.js - tells which symbols and sources the log does not have, and offers those that may be meant.
import { bad, link } from './elements.js'
import { number } from './format.js'
import { Refusal } from './requests.js'

const OFFERS = 5
const TIMEOUT_S = 10

/** @param {string} name */
const plain = name => name.replace(/\s/g, '').toLowerCase()

/**
 * The offers contain the wanted name, in any case and without blanks. Nothing is said if the names cannot be read.
 * @param {import('./view.js').View} view @param {Query} filter
 */
export async function similar(view, filter) {
  /** @type {Child[]} */
  const words = []
  for (const key of ['symbol', 'source'].filter(name => filter[name])) {
    /** @type {{ counts?: Record<string, string>[] }} */
    const { counts } = await view.json('/events', { 'allow-stale': filter['allow-stale'], 'group-by': key, 'as-sent': 'true', timeout: TIMEOUT_S })
      .catch(error => { if (error instanceof Refusal) return {}; throw error })
    const names = counts?.map(group => group[key]).filter(Boolean) ?? [], all = [filter[key]].flat().map(String)
    for (const wanted of counts ? all.filter(name => !names.includes(name)) : []) {
      const found = names.filter(name => plain(name).includes(plain(wanted))).toSorted((a, b) => plain(a).length - plain(b).length)
      words.push(bad(` The log has no events of the ${key} "${wanted}".`))
      if (found.length > 0) words.push(' Did you mean ', ...found.slice(0, OFFERS).flatMap((name, i) =>
        [i > 0 && ', ', link(`"${name}"`, view.name, view.with({ [key]: all.map(one => (one === wanted ? name : one)) }))]), '?')
      if (found.length > OFFERS && key === 'symbol') words.push(' ', link(`${number(found.length)} symbols contain it.`, 'symbols', { find: wanted.trim() }))
    }
  }
  return words
}
