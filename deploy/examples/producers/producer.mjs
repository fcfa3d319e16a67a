// Sends the events on its standard input, one JSON object a line, to a Sluice cluster:
//
//   node producer.mjs https://node1:7480 https://node2:7480 https://node3:7480 < events.ndjson
//
// It repeats a batch, at one node after the other, until a node confirms it. That is safe,
// because Sluice recognises the events that it has stored. SLUICE_TOKEN may have a token.
// With SLUICE_RETRY=forever, it never gives up.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

const BATCH_EVENTS = 500;
const ANSWER_WITHIN_MS = 5000; // a node that hangs closes no connection
const GIVE_UP_AFTER_MS = process.env.SLUICE_RETRY === 'forever' ? Infinity : 120000;
const FIRST_PAUSE_MS = 125;
const LONGEST_PAUSE_MS = 2000;

class Producer {
  constructor(nodes) {
    this.nodes = nodes;
    this.current = 0; // the node that gets the next request
    this.refused = 0; // events that no repeat would store
  }

  // Makes one attempt. Returns the status and the body of the answer, or an error.
  async post(body, key) {
    // With shipper=true, the status alone says whether anything is left to repeat.
    const url = `${this.nodes[this.current]}/ingest?shipper=true`;
    const headers = { 'Content-Type': 'application/x-ndjson', 'Idempotency-Key': key };
    if (process.env.SLUICE_TOKEN) headers.Authorization = `Bearer ${process.env.SLUICE_TOKEN}`;
    try {
      const signal = AbortSignal.timeout(ANSWER_WITHIN_MS);
      const response = await fetch(url, { method: 'POST', headers, body, signal });
      return { status: response.status, answer: await response.text() };
    } catch (error) {
      return { error: error.cause || error };
    }
  }

  // Returns when each event is on disk, or was refused for good and reported.
  async send(events) {
    // Events without ids get theirs from this key, which tells a repeat from an equal batch.
    const key = randomUUID();
    const body = events.join('\n');
    const begun = performance.now();
    let pauseMs = FIRST_PAUSE_MS;
    while (performance.now() - begun < GIVE_UP_AFTER_MS) {
      const { status, answer, error } = await this.post(body, key);
      if (status === 200 || status === 422) {
        this.reportRefusals(JSON.parse(answer));
        return;
      }
      const isTemporary = error || status === 408 || status === 429 || status >= 500;
      if (!isTemporary) throw new Error(`status ${status}: ${answer}`);
      console.error(`${this.nodes[this.current]}: ${error || `status ${status}`}; trying again`);
      this.current = (this.current + 1) % this.nodes.length;
      await sleep(pauseMs);
      pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
    }
    throw new Error(`no node has confirmed the batch in ${GIVE_UP_AFTER_MS} ms`);
  }

  // Sends the lines that are complete after each read, so that none waits for later ones. A read
  // gives at most 128 KiB, which keeps a batch below the limit of a request.
  async sendLines(input) {
    const decoder = new TextDecoder('utf-8', { fatal: true }); // never replaces bad bytes
    let unfinished = '';
    for await (const bytes of input) {
      // The lines stay text, because JSON.parse() would round times in nanoseconds.
      const lines = (unfinished + decoder.decode(bytes, { stream: true })).split('\n');
      unfinished = lines.pop();
      while (lines.length > 0) await this.send(lines.splice(0, BATCH_EVENTS));
    }
    unfinished += decoder.decode();
    if (unfinished !== '') await this.send([unfinished]);
  }

  reportRefusals(receipt) {
    for (const event of receipt.events.filter((e) => e.status === 'refused')) {
      console.error(`refused ${JSON.stringify(event.id)}: ${event.reason}`);
      this.refused++;
    }
  }
}

async function main(nodes) {
  if (nodes.length === 0) throw new Error('usage: node producer.mjs URL... < events.ndjson');
  const exposed = nodes.find((url) => !/^(https:\/\/|http:\/\/(localhost|127(\.\d+){3}|\[::1\])(:\d+)?\/?$)/.test(url));
  if (process.env.SLUICE_TOKEN && exposed) {
    throw new Error(`the token would reach ${exposed} in clear text: use https`);
  }
  const producer = new Producer(nodes);
  await producer.sendLines(process.stdin);
  if (producer.refused > 0) throw new Error(`refused events: ${producer.refused}`);
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
