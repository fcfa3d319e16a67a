// exactly-once ADDRESSES GROUP DATABASE [STALL_S] - stores each trade once in SQLite, with any number of replicas.
//
// The table `shares` has each share's generation and position, and changes in the same transaction as the results.
// The generation locks out a member that has lost the share, and the position reveals repeated events.
// docs/send/typescript.md shows how to run this program.
import { AbortError, type Assignment, type Batch, Consumer, type Withdrawal } from '@sluice/client';
import Database from 'libsql';

const [addresses, name, file, stallS = '300'] = process.argv.slice(2);
if (!file) throw new Error('usage: exactly-once ADDRESSES GROUP DATABASE [STALL_S]');

const db = new Database(file);
db.exec('PRAGMA busy_timeout = 60000');
db.exec(`
  CREATE TABLE IF NOT EXISTS shares (
    share INTEGER PRIMARY KEY, shares INTEGER, generation TEXT, log_index INTEGER, slot INTEGER);
  CREATE TABLE IF NOT EXISTS trades (share INTEGER, log_index INTEGER, slot INTEGER, id TEXT, symbol TEXT);
  CREATE INDEX IF NOT EXISTS trades_by_position ON trades (log_index, slot)`);
const otherCounts = db.prepare('SELECT 1 FROM shares WHERE shares != ?');
const claim = db.prepare(`INSERT INTO shares VALUES (?, ?, ?, 0, 0)
  ON CONFLICT DO UPDATE SET generation = excluded.generation WHERE generation <= excluded.generation`);
const undo = db.prepare('DELETE FROM trades WHERE (log_index, slot) > (?, ?) AND share = ?');
const rewind = db.prepare('UPDATE shares SET log_index = ?, slot = ? WHERE share = ?');
const owned = db.prepare('SELECT 1 FROM shares WHERE share = ? AND generation = ?');
const advance = db.prepare(`UPDATE shares SET log_index = ?1, slot = ?2
  WHERE share = ?3 AND (log_index, slot) < (?1, ?2)`);
const remove = db.prepare('DELETE FROM trades WHERE (log_index, slot) BETWEEN (?, ?) AND (?, ?)');
const insert = db.prepare('INSERT INTO trades VALUES (?, ?, ?, ?, ?)');

let current: Assignment;

/** Returns the index and the slot of a position such as 1-42-7. */
const place = (position: string) => position.split('-').slice(1).map(Number);

function assign(assignment: Assignment): void {
  const { generation, shares, granted } = current = assignment;
  if (otherCounts.all([shares]).length > 0) throw new Error("the group's number of shares has changed");
  for (const { share, after, rollback } of granted) {
    if (claim.run([share, shares, generation]).changes === 0) throw new Error(`a later member has share ${share}`);
    if (rollback) {
      undo.run([...place(after), share]);
      rewind.run([...place(after), share]);
    }
  }
}

function checkShares(): void {
  for (const { share } of current.granted) {
    if (owned.all([share, current.generation]).length === 0) throw new Error(`a later member has share ${share}`);
  }
}

function withdraw({ spans }: Withdrawal): void {
  checkShares();
  for (const span of spans) remove.run([span.firstIndex, span.firstSlot, span.lastIndex, span.lastSlot]);
}

function store({ events }: Batch): void {
  checkShares();
  for (const { share, ingestionId, id, symbol } of events) {
    const isNew = advance.run([...place(ingestionId), share]).changes > 0;
    if (isNew) insert.run([share, ...place(ingestionId), id, symbol]);
  }
}

const [{ lastGeneration }] = db.prepare("SELECT ifnull(max(generation), '') AS lastGeneration FROM shares")
  .all([]) as [{ lastGeneration: string }];
const stop = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort());
try {
  const consumer = await Consumer.connect({
    addresses, name, group: true, from: 'first', pattern: { type: ['trade'] }, stallMs: 1000 * Number(stallS),
    lastGeneration, signal: stop.signal, onAssign: db.transaction(assign).immediate,
    onWithdrawal: db.transaction(withdraw).immediate,
  });
  await consumer.run(db.transaction(store).immediate); // commits to Sluice after each transaction
} catch (error) {
  if (!(error instanceof AbortError)) throw error;
}
