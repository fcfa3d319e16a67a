// format.js - numbers, sizes and times as people read them. All times are shown in one zone. A missing value is a dash.

const plain = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })
const scientific = new Intl.NumberFormat('en', { notation: 'scientific', maximumSignificantDigits: 3 })

/** @typedef {(n: number | null | undefined) => string} Format */

/** @type {Format} */
export const number = n => (n == null ? '–' : plain.format(`${n}`))

/** @type {Format} */
export const short = n => (n == null ? '–' : (n < 999.5e12 ? compact : scientific).format(n))

/** @type {Format} */
export const rate = n => (n == null ? '–' : short(n) + '/s')

/** @type {Format} */
export const bytes = n => {
  if (n == null) return '–'
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, n)) / 10))
  return number(n / 1024 ** power) + ' ' + ['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]
}

/** @type {Format} */
export const seconds = s => {
  if (s == null) return '–'
  if (s < 1) return short(s * 1000) + ' ms'
  return s < 120 ? number(s) + ' s' : s < 7200 ? number(s / 60) + ' min' : s < 172800 ? number(s / 3600) + ' h' : number(s / 86400) + ' days'
}

/** @param {number} n @param {string} one */
export const count = (n, one, many = one + 's') => `${number(n)} ${n === 1 ? one : many}`

/** @param {number} unixSeconds */
export const iso = unixSeconds => new Date(Math.round(unixSeconds * 1000)).toISOString()

/** @param {string} time in RFC 3339 */
export const unix = time => Date.parse(time) / 1000

/** The zone of all times that the page shows or reads. */
export let zone = 'UTC'
/** @param {string} timeZone */
const offsetsIn = timeZone => new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' })
let offsets = offsetsIn(zone)

/**
 * How a node may spell a zone; none if the browser does not know it. The browser ignores case, and may prefer a name that is
 * out of use, like Asia/Calcutta. @param {string} name
 */
export function spellingsOf(name) {
  try {
    const { timeZone } = new Intl.DateTimeFormat('en', { timeZone: name === 'local' ? undefined : name }).resolvedOptions()
    if (name === 'local' || name.toLowerCase() === timeZone.toLowerCase()) return [timeZone]
    return [name, name.toLowerCase().replace(/(?<![a-z])[a-z]/g, letter => letter.toUpperCase()), timeZone]
  } catch {
    return []
  }
}

/** Returns false, and changes nothing, if the browser does not know the zone. @param {string | null | undefined} name */
export function setZone(name) {
  if (!name) return false
  try {
    offsets = offsetsIn(name)
  } catch {
    return false
  }
  zone = name
  return true
}

/** The name of a column or fact with times. @param {string} name */
export const zoned = name => `${name} (${zone})`

/** Like -05:00. @param {number} unixSeconds */
const offsetText = unixSeconds => /[+-]\d\d:\d\d/.exec(offsets.format(unixSeconds * 1000))?.[0] ?? '+00:00'
/** In seconds east of UTC. @param {number} unixSeconds */
const offset = unixSeconds => -unix('1970-01-01T00:00:00' + offsetText(unixSeconds))

/** What the zone's clocks show, like 2026-12-21 10:00:00.000. @param {number} unixSeconds */
export const clock = unixSeconds => iso(unixSeconds + offset(unixSeconds)).slice(0, 23).replace('T', ' ')

/** In the zone, like 2026-12-21. @param {number} unixSeconds */
export const dateOf = unixSeconds => clock(unixSeconds).slice(0, 10)

/** @param {string} date @param {number} days */
export const later = (date, days) => iso(unix(date) + days * 86400).slice(0, 10)

/** A time that the node reads as the same moment. In the hour that clocks show twice, it needs its offset. @param {number} unixSeconds */
export function stamp(unixSeconds) {
  const own = offset(unixSeconds)
  const isTwice = [-86400, 86400].map(day => offset(unixSeconds + day)).some(other => other !== own && offset(unixSeconds + own - other) === other)
  return isTwice ? clock(unixSeconds).replace(' ', 'T') + offsetText(unixSeconds) : clock(unixSeconds)
}

/** The parameters for a range, widened to whole seconds. @param {number} from @param {number} to in Unix seconds */
export const between = (from, to) =>
  ({ from: stamp(Math.max(0, Math.floor(from))).replace('.000', ''), to: stamp(Math.ceil(to)).replace('.000', ''), 'time-zone': zone })

/** Today's times have no date. @param {string | null | undefined} time in RFC 3339 */
export const moment = time => (time ? stamp(unix(time)).replace(clock(Date.now() / 1000).slice(0, 11), '') : '')

/** Puts the node's times in a text into the zone, with all their digits. @param {string} text */
export const inZone = text => text.replace(/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d{9})Z/g, (time, whole, fraction) => {
  const second = unix(whole + 'Z')
  return offset(second) === 0 ? time : clock(second).slice(0, 19).replace(' ', 'T') + fraction + offsetText(second)
})

/** The node's messages begin with a small letter. @param {string} text */
export const sentence = text => text.replace(/^[a-z]+ /, word => word[0].toUpperCase() + word.slice(1))

/** Cancels and corrections have the type of a trade, but are no further trades. @param {LogEvent} e */
export const kindOf = e => (e.cancels ? 'cancel' : e.corrects ? `correction of ${e.corrects}` : e.type)

/** One word for a shell. @param {string} text */
export const quoted = text => (/^[\w.:/@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`)
