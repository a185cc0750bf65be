// A cluster with sample keys and recent traffic, for the screenshots of the console.
import { setTimeout as sleep } from 'node:timers/promises';

const BUSY_MS = 320_000;

/** Returns a `ConsoleFixture` (see `test/support/browser.ts`), which the caller must close. */
export async function busyCluster() {
  const { ConsoleFixture } = await import('../dist/test/support/browser.js');
  const fixture = await ConsoleFixture.open(3);
  await fill(fixture.client);
  await work(fixture.client, performance.now() + BUSY_MS);
  return fixture;
}

async function fill(client) {
  const settings = {
    currency: 'EUR',
    delivery: { days: 2, free_from: 50 },
    features: ['search', 'wishlist'],
  };
  await client.put('shop/settings', JSON.stringify(settings));
  await client.put('shop/motd', 'Free delivery until Sunday.\n');
  await client.put('shop/banner', '<h1>Sale</h1>');
  for (const [folder, length] of Object.entries({ 'shop/orders/': 840, 'shop/session:': 57 }))
    await client.batch(Array.from({ length }, (_, i) => ({ op: 'put', key: folder + i, value: '{}' })));
  for (const name of ['ada', 'grace', 'margaret'])
    await client.put(`users/${name}`, JSON.stringify({ name }));
}

/** Reads and writes at a varying rate. */
async function work(client, endMs) {
  while (performance.now() < endMs) {
    const many = 6 + Math.round(5 * Math.sin(performance.now() / 15_000));
    await Promise.all([
      ...Array.from({ length: many }, (_, i) => client.put(`shop/carts/${i}`, `[${i}]`, { ttl: 3_600_000 })),
      ...Array.from({ length: many * 3 }, () => client.get('shop/settings')),
    ]);
    await sleep(20);
  }
}
