// requests.js - asks the node, with the token if there is one. The page sends nothing but GET.

const QUICK_MS = 200 // so much of a turn may be the network's and the browser's time

/** The node has answered with an error. */
export class Refusal extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message)
    this.status = status
  }
}

/** @param {unknown} error */
export const isForbidden = error => error instanceof Refusal && error.status === 403

/** A proxy answers in the place of a silent node. @param {unknown} error */
export const isSilence = error => !(error instanceof Refusal) || error.status === 502 || error.status === 504

/** @param {unknown} error */
export function reason(error) {
  if (!(error instanceof Refusal)) return 'The node does not answer. This page tries again.'
  return (isForbidden(error) ? 'Your role does not allow this: ' : '') + error.message
}

/** @param {string} path @param {AbortSignal} signal */
export async function ask(path, signal) {
  const token = sessionStorage.getItem('token')
  const answer = await fetch(path, { headers: token ? { Authorization: 'Bearer ' + token } : {}, signal })
  if (answer.ok) return answer
  const { error = 'the node answers ' + answer.status } = await answer.json().catch(() => ({}))
  const refusal = new Refusal(answer.status, error)
  signal.throwIfAborted() // the refusal may be of an earlier token
  if (refusal.status === 401) dispatchEvent(new CustomEvent('unauthorized', { detail: refusal }))
  throw refusal
}

/** A number that is rounded in calculations, but has all its digits as a text and in JSON. */
class LongNumber extends Number {
  /** @param {string} digits */
  constructor(digits) {
    super(digits)
    this.toString = () => digits
    this.toJSON = () => JSON.rawJSON(digits)
  }
}

/** No number loses a digit. A price or a size even keeps its last zeros, as a text. @param {string} text */
export const parse = text => JSON.parse(text, (key, value, /** @type {{ source?: string }} */ { source = '' } = {}) => {
  if (typeof value !== 'number' || !source || source === String(value)) return value
  if (/(price|size|^open|^high|^low|^close|^volume)$/i.test(key)) return source
  return source.replace(/\D/g, '').length > 15 ? new LongNumber(source) : value
})

/**
 * Works again and again until `signal` ends it, but not in a hidden tab. A turn begins when the last one has ended, so a
 * slow node gets no more requests. The pause is at least `times` as long as the work took beyond QUICK_MS, because a query
 * may read much of the log, and the node needs its time for events. The event `outdated` at `alarm` ends the pause.
 * @param {AbortSignal} signal @param {() => Promise<unknown>} work @param {(error: unknown) => void} failed @param {number} pauseMs
 * @param {EventTarget} [alarm]
 */
export async function repeat(signal, work, failed, pauseMs, times = 0, alarm = undefined) {
  let wake = () => {}
  alarm?.addEventListener('outdated', () => wake())
  while (!signal.aborted) {
    if (document.hidden) {
      await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }))
      continue
    }
    const begun = performance.now(), outdated = new Promise(resolve => { wake = () => resolve(0) })
    let pause = pauseMs
    try {
      await work()
      pause = Math.max(pause, times * (performance.now() - begun - QUICK_MS))
    } catch (error) {
      if (signal.aborted) return
      // A failed fetch is a TypeError or a DOMException. So is a mistake in this page, which must not go unseen.
      if (!(error instanceof Refusal || error instanceof DOMException || /fetch|network|load failed|stream/i.test(String(error)))) reportError(error)
      failed(error)
      if (isForbidden(error)) pause = 30000 // each such refusal is a line of the audit trail
    }
    await Promise.race([outdated, new Promise(resolve => setTimeout(resolve, pause))])
  }
}
