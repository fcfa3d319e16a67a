// Prints the trades of producer.mts from the cluster of $SLUICE_PROFILE. After a restart, it continues where it
// stopped. Several copies divide the symbols among them. docs/reference/typescript.md shows how to run it.
import { Consumer } from '@sluice/client';

const consumer = await Consumer.connect({
  name: 'example',
  group: true,
  from: 'first',
  pattern: { source: ['example'] },
});
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => consumer.stop());

await consumer.run(({ events }) => {
  for (const event of events) {
    if (event.type === 'trade') console.log(event.id, event.symbol, event.price, event.size);
  }
});
