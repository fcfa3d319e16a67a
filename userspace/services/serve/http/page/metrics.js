// metrics.js - the node's metrics, which the frame fetches for all views, and their last two minutes.

const KEPT_MS = 120000
const STALE_S = 15

export class Metrics {
  /** @param {string} text in the format of Prometheus: name{label="value",...} number */
  constructor(text) {
    this.at = performance.now()
    /** @type {Map<string, { labels: Record<string, string>, value: number }[]>} */
    this.all = new Map()
    for (const [, family, list = '', value] of text.matchAll(/^sluice_(\w+)(?:\{(.*)\})? (\S+)/gm)) {
      const labels = Object.fromEntries([...list.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)]
        .map(([, key, escaped]) => [key, escaped.replace(/\\(.)/g, (_, c) => (c === 'n' ? '\n' : c))]))
      // The second copy of a feed's datagram is no loss, so it gets a figure of its own.
      const name = family === 'datagrams_dropped_total' && labels.reason === 'second_copy' ? 'second_copies' : family
      if (!this.all.has(name)) this.all.set(name, [])
      this.of(name).push({ labels, value: Number(value) })
    }
  }

  /** @param {string} name without `sluice_` */
  of(name) {
    return this.all.get(name) ?? []
  }

  /** @param {string} name */
  sum(name) {
    return this.of(name).reduce((sum, sample) => sum + sample.value, 0)
  }
}

/** @type {Metrics[]} the oldest first */
export const past = []

/** @param {string} text */
export function record(text) {
  const now = new Metrics(text)
  while (past.length > 0 && now.at - past[0].at > KEPT_MS) past.shift()
  past.push(now)
  dispatchEvent(new Event('metrics'))
  return now
}

/** Calls `use` with the newest metrics, now and whenever they come. @param {AbortSignal} signal @param {(now: Metrics) => void} use */
export function follow(signal, use) {
  const call = () => past.length > 0 && use(past[past.length - 1])
  addEventListener('metrics', call, { signal })
  call()
}

/** How fast these counters grow. They begin again when the node does. @param {string[]} names */
export function perSecond(...names) {
  if (past.length < 2) return null
  const [last, now] = past.slice(-2)
  return names.reduce((sum, name) => sum + Math.max(0, now.sum(name) - last.sum(name)), 0) / ((now.at - last.at) / 1000)
}

/** Is the node far behind its cluster? An unknown lag is NaN, and counts as stale. */
export const isStale = () => !((past.at(-1)?.sum('cluster_lag_seconds') ?? 0) < STALE_S)

/** A region that was cut off during a failover keeps its own leader, so it reports no lag. */
export const isRegionSilent = () => (past.at(-1)?.sum('region_unreachable_seconds') ?? 0) >= STALE_S

/** A stored event stays, so made-up ones are only for a node without TLS, tokens or a name that may mean production. */
export function isForTrying() {
  const info = past.at(-1)?.of('node_info')[0]?.labels
  return info && /^(dev|test|demo)?$/.test(info.environment ?? '') && location.protocol === 'http:' && !sessionStorage.getItem('token')
}

/** Does the node list none of the problems with which it refuses events? */
export const takesEvents = () =>
  !past.at(-1)?.of('problem').some(({ labels, value }) => value > 0 && /^(node_failed|no_leader|no_quorum|disk_full|refusing)$/.test(labels.code))
