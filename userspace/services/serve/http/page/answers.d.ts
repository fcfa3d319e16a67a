// answers.d.ts - the members of the node's answers that the page reads, for the type check. openapi.json describes all.

type Child = Node | string | number | false | null | undefined
type Query = Record<string, string | string[] | number | null | undefined>
type Decimal = number | string // a text if a number would round it
type Level = { price: Decimal, size: Decimal }

interface JSON { rawJSON(text: string): object }

interface LogEvent {
  type: string, source: string, id: string, timestamp: string, ingestionId: string, symbol?: string, risk?: number, schemaError?: string
  price?: Decimal, size?: Decimal, cancels?: string, corrects?: string, bids?: Level[], asks?: Level[]
  bidPrice?: Decimal, askPrice?: Decimal, bidSize?: Decimal, askSize?: Decimal
  open?: Decimal, high?: Decimal, low?: Decimal, close?: Decimal, volume?: Decimal, lengthNs?: number, venue?: string
  attributes?: Record<string, string>
}
interface Change { kind: string, sent: LogEvent, by: LogEvent }
interface Changes { cancelled: number, corrected: number, trades: Change[] }
interface Bar { time: string, open?: Decimal | null, high?: Decimal | null, low?: Decimal | null, close?: Decimal | null, volume?: Decimal, state?: string }
interface Problem { severity: string, text: string, view: string, subject?: string, command?: string }
interface Identity { name: string, role: string }
interface Member {
  node: number, region: number, role: string, address: string, voter: boolean, silent?: string, change?: string, httpUrl?: string
  lastIndex: number, lagEntries?: number, lagSeconds: number, diskFreeBytes: number
  release: string, zone: string, certificateUntil: number, certificateEndsWith: string
}
interface Region { region: number, active: boolean, members: number, answer: number, lossEntries?: number, lossSeconds: number }
interface Cluster { node: number, role: string, problems: string[], leader: number, members: Member[], regions: Region[] }
interface Rule {
  name: string, enabled: boolean, state: string, target: string, delivered: number, failedAttempts: number, failed: number
  deadLetters: number, redriven: number, lagSeconds: number | null, error?: string, errorTime?: string, resumesTime?: string
  executions?: { started: number, succeeded: number, failed: number, caught: number, meanSeconds: number }
  alarm?: { state: string, summary: string, time?: string }
  pattern?: object | null, condition?: object | null, flow?: object | null
}
interface Step {
  step: string, seconds: number, depth: number, index?: number, state: string, type?: string, attempt?: number, waitSeconds?: number
  error?: string, cause?: string, input?: unknown, payload?: unknown, output?: unknown, cutFromBytes?: number, beginning?: string
}
interface Execution {
  ingestionId: string, rule: string, outcome: string, role?: string, attempts?: number, begunTime?: string, endedTime?: string
  error?: string, depth?: number, redriving?: boolean, event?: LogEvent | null, steps?: Step[], stepsLeftOut?: number
}
interface Subscription {
  name: string, position: string, held: boolean, share?: number, shares?: number, holder?: string, pattern?: string
  lagEvents: number | null, lagBytes: number | null, lagSeconds: number | null, movedTime?: string, group?: boolean, member?: number
  ownLagEvents: number | null, ownLagSeconds: number | null, ownLagEstimated?: boolean, memberName?: string, stuck?: boolean, skips?: string[]
}
interface Sender { transport: string, address: string, identity: string, reason: string, member: string, message: string, source: string }
interface Refusal extends Sender { last: string, count: number }
interface Refused extends Sender { time: string, node: number, id: string, bytes: string | null, size: number }
interface Gap { producer: string, state: string, run: number, first: number, last: number, batches: number, unit?: string, permanent?: boolean, acceptedBy?: string, from: string, to: string, sources?: string[] }
interface Run { producer: string, run: number, unit?: string, first: string, last: string, began: string, heard: string, from?: string, to?: string, sources?: string[] }
interface Covered { source: string | null, day: string, events: number, state: string, reason?: string | null, begins?: string | null, ends?: string | null }
interface Gaps { totals: Record<string, number>, gaps: Gap[], more: boolean, note?: string, from?: string, to?: string }
interface Withdrawal { number?: number, source?: string, events: number, from: string, to: string }
interface Remarks { gaps?: number, withdrawn?: number, withdrawals?: Withdrawal[], warnings?: string[], changes?: Changes }
interface Feed { name: string, collector: string, state: string, events: number, lost: number, lagMs: number, reconnects: number, spoolBytes: number, error: string, errorTime?: string, failingStreams: number, failure?: string, notice?: string, noticeTime?: string }
interface AuditEntry { time: string, actor: string, from: string, node: number, action: string, detail: string, result: string, message: string, count: number }
interface Why { found: boolean, verdict: string, summary: string, ingestionId: string | null, story: { topic: string, text: string }[], rules?: { rule: string }[], change?: { kind: string, by: string, price?: string, size?: string } }
interface Archive {
  segmentBytes: number, packBytes: number, cacheBytes: number, encrypts: boolean, daysUntilFull: number | null
  bucket: null | {
    url: string, problem: string, note: string, listed: boolean, bytes: number, packs: number, unverifiedPacks: number, failures: number
    eventsAtRisk?: number, lostEvents?: number, newestTime?: string
  }
}
interface Table {
  location: string, problem: string, rebuilding: boolean, writer: number, failures: number
  rounding?: string, outdated?: string, oldVersions?: string, version?: number, rows?: number, files?: number, bytes?: number, snapshots?: number, behindEntries?: number, committedTime?: string
}
interface Settings {
  note?: string
  settings: { key: string, value: string, default: boolean }[]
  changes: { timeMs: number, key: string, value: string, by: string }[]
}
