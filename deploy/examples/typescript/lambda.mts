// An AWS Lambda function that stores its input in the cluster of $SLUICE_PROFILE, and returns the receipt.
// docs/reference/typescript.md shows how to bundle it.
import { type EventInput, Producer, type Receipt } from '@sluice/client';

let producer: Producer | undefined; // is reused by later invocations

export async function handler(event: EventInput, context: { getRemainingTimeInMillis(): number }): Promise<Receipt> {
  const signal = AbortSignal.timeout(Math.max(context.getRemainingTimeInMillis() - 200, 0));
  producer ??= await Producer.connect({ signal });
  return await producer.send(event, { signal });
}
