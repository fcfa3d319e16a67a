// depth.js - the best levels of a symbol's order book: now, or at the end of the range.
import { bad, bar, make, note } from './elements.js'
import { moment, number, zone } from './format.js'

const LEVELS = 10

/** @param {Level[]} levels */
const sums = levels => levels.map((_, i) => levels.slice(0, i + 1).reduce((sum, level) => sum + Number(level.size), 0))

/** A bar shows the sizes up to its level. @param {string} name @param {Level[]} levels @param {number} most the size of a full bar */
function side(name, levels, most) {
  const isBid = name === 'Bid'
  /** The prices of both sides meet in the middle. @param {Child[]} cells */
  const row = (...cells) => make('tr', {}, ...(isBid ? cells.toReversed() : cells))
  return make('table', {}, make('thead', {}, row(...[name, 'Size', 'Depth'].map(text => make('th', { scope: 'col' }, text)))),
    make('tbody', {}, ...sums(levels).map((sum, i) => row(make('td', {}, make('b', {}, levels[i].price)), make('td', {}, levels[i].size),
      make('td', { title: `${number(sum)} up to this price` }, bar([[isBid ? 'good' : 'bad', isBid ? 100 - 100 * sum / most : 0, 100 * sum / most]]))))))
}

/** Without a book, the card is hidden. @param {import('./view.js').View} view @param {Query} filter with one symbol */
export function depth(view, { symbol, source, to, 'allow-stale': stale }) {
  const body = view.card('Order book', 'optional')
  let isLoaded = false
  body.append('') // most symbols have no book, so nothing is said to be loading
  view.watch(body, async () => {
    if (isLoaded && view.query.paused) return
    /** @type {{ events: LogEvent[] } & Remarks} */
    const { events: [book], warnings } = await view.json('/book', { symbol, source, at: to, 'time-zone': zone, 'allow-stale': stale, depth: LEVELS })
    isLoaded = true
    if (!book) return []
    const { bids = [], asks = [], attributes } = book, most = Math.max(...sums(bids), ...sums(asks)) || 1
    return [note(`The book of ${book.source}${book.venue ? ' for ' + book.venue : ''}${to ? ' at To' : ''}, last changed at ${moment(book.timestamp)}.`,
      attributes?.doubtful && bad(` It is doubtful: ${attributes.doubtful}.`),
      warnings?.includes('withdrawn') && bad(' Withdrawn events may be missing.'),
      warnings?.includes('other-books') && ' The symbol has other books, too: choose a Source.'),
    make('div', { class: 'depth' }, side('Bid', bids, most), side('Ask', asks, most))]
  }, 1000, 30)
}
