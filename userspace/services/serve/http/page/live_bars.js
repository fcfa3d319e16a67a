// live_bars.js - follows the bars of a chart from its last one on.
import { url } from './elements.js'
import { ask, parse } from './requests.js'

const KEPT_MAX = 1000

/** After any failure it only ends, because the chart is loaded again soon, and then calls follow(). */
export class LiveBars {
  /** The last version of each bar, by its time. @type {Map<string, Bar>} */
  bars = new Map()
  isLive = false
  #path = ''
  #following = new AbortController()

  /** @param {AbortSignal} signal @param {() => void} changed */
  constructor(signal, changed) {
    this.signal = signal
    this.changed = changed
    // A browser has only six connections to a host for all its tabs.
    document.addEventListener('visibilitychange', () => { if (document.hidden) this.end() }, { signal })
  }

  /** Goes on if it has these options already. @param {Query} options of /bars, without a range @param {string} from */
  follow(options, from) {
    const path = url('/bars', { ...options, follow: 'true' })
    if (path === this.#path && this.bars.size < KEPT_MAX) return
    this.end()
    if (document.hidden) return
    const { signal } = this.#following = new AbortController()
    this.#path = path
    this.#read(url('/bars', { ...options, follow: 'true', from }), AbortSignal.any([this.signal, signal])).catch(() => {}).then(() => {
      if (signal.aborted || this.signal.aborted) return
      this.end()
      this.changed()
    })
  }

  end() {
    this.#following.abort()
    this.#path = ''
    this.bars.clear()
    this.isLive = false
  }

  /** Rows count only when a mark without an error has followed them. @param {string} path @param {AbortSignal} signal */
  async #read(path, signal) {
    const reader = (await ask(path, signal)).body?.pipeThrough(new TextDecoderStream()).getReader()
    /** @type {Bar[]} */
    const rows = []
    for (let rest = '', piece; reader && !(piece = await reader.read()).done;) {
      const lines = (rest + piece.value).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines.filter(text => text.trim()).map(parse)) {
        if (line.error || signal.aborted) return
        if (!line.mark) rows.push(line)
        else if (line.mark === 'live' && (rows.length > 0 || !this.isLive)) {
          for (const bar of rows.splice(0)) this.bars.set(bar.time, bar)
          this.isLive = true
          this.changed()
        }
      }
    }
  }
}
