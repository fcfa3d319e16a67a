// format.js - numbers, sizes and times as people read them. All times are UTC. A missing value is a dash.

const plain = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

/** @typedef {(n: number | null | undefined) => string} Format */

/** @type {Format} */
export const number = n => (n == null ? '–' : plain.format(n))

/** @type {Format} */
export const short = n => (n == null ? '–' : compact.format(n))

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
export const iso = unixSeconds => new Date(unixSeconds * 1000).toISOString()

/** @param {string} time in RFC 3339 */
export const unix = time => Date.parse(time) / 1000

/** Today's times have no date. @param {string | null | undefined} time in RFC 3339 */
export const moment = time =>
  (time ? time.slice(time.startsWith(new Date().toISOString().slice(0, 10)) ? 11 : 0, 23).replace('T', ' ').replace('Z', '') : '')

/** The node's messages begin with a small letter. @param {string} text */
export const sentence = text => text.replace(/^[a-z]+ /, word => word[0].toUpperCase() + word.slice(1))

/** One word for a shell. @param {string} text */
export const quoted = text => (/^[\w.:/@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`)
