import type { Check } from '../check.ts';
import { expectThat } from '../failure.ts';
import { casRequest, deleteRequest, getmRequest, getRequest } from '../request.ts';
import type { System } from '../system.ts';

/** How much earlier than the tester's clock a key may expire, since clocks run at slightly different rates. */
const toleranceMs = 100;

async function untilGone(system: System, key: string): Promise<void> {
  const client = system.client();
  await system.until(`${key} expires`, async () => (await client.get(key)) === null);
}

export const expiryChecks: readonly Check[] = [
  {
    name: 'expiry/gone',
    about: 'a key does not expire early, and once expired is missing for every command on every server',
    async run(system) {
      const client = system.client();
      const key = system.key();
      const setMs = system.nowMs();
      const version = await client.set(key, 'short', { exptimeS: 1 });
      await system.until(`${key} expires`, async () => (await client.get(key)) === null);
      const tookMs = system.nowMs() - setMs;
      expectThat(tookMs >= 1_000 - toleranceMs, `a key with a TTL of 1 s expired after ${tookMs} ms`);
      for (const server of system.servers) {
        const other = system.client(server);
        const context = `of an expired key on server ${server.id}`;
        await other.expect(`get ${context}`, getRequest(key), 'not-found');
        await other.expect(`getm ${context}`, getmRequest(key), 'not-found');
        await other.expect(`cas ${context}`, casRequest(key, version, 'x'), 'not-found');
        await other.expect(`delete ${context}`, deleteRequest(key), 'not-found');
      }
      await client.set(key, 'again');
      await client.expect('get of a key that was set again after it expired', getRequest(key), {
        value: 'again',
      });
    },
  },
  {
    name: 'expiry/left',
    about: 'getm returns the remaining TTL in seconds, or 0 if the key does not expire',
    async run(system) {
      const client = system.client();
      const key = system.key();
      const setMs = system.nowMs();
      await client.set(key, 'long', { exptimeS: 300 });
      const left = Number((await client.getm(key))?.exptimeS);
      const tookS = Math.ceil((system.nowMs() - setMs) / 1_000);
      expectThat(left <= 300 && left >= 300 - tookS, `getm: ${left} s left of 300, ${tookS} s after the set`);
      await system.sleep(1_500);
      const later = Number((await client.getm(key))?.exptimeS);
      expectThat(later < 300, `getm: ${later} s left of 300 after 1.5 s`);
      const short = system.key();
      await client.set(short, 'short', { exptimeS: 1 });
      const meta = await client.getm(short);
      expectThat(meta === null || meta.exptimeS === 1n, `getm: ${meta?.exptimeS} s left of 1 s`);
    },
  },
  {
    name: 'expiry/renewed',
    about: 'cas replaces or clears the TTL of a key',
    async run(system) {
      const client = system.client();
      const [kept, lost] = [system.key(), system.key()];
      await client.cas(kept, await client.set(kept, 'a', { exptimeS: 2 }), 'b');
      await client.cas(lost, await client.set(lost, 'a'), 'b', { exptimeS: 2 });
      await untilGone(system, lost);
      await client.expect('get of a key whose TTL was cleared by cas', getRequest(kept), { value: 'b' });
      expectThat((await client.getm(kept))?.exptimeS === 0n, 'getm: expected no TTL after cas cleared it');
    },
  },
  {
    name: 'expiry/replaced',
    about: 'set replaces or clears the TTL of a key',
    dialects: ({ setWhen }) => setWhen === 'always',
    async run(system) {
      const client = system.client();
      const [kept, lost] = [system.key(), system.key()];
      await client.set(kept, 'a', { exptimeS: 1 });
      await client.set(kept, 'b');
      await client.set(lost, 'a');
      await client.set(lost, 'b', { exptimeS: 1 });
      await untilGone(system, lost);
      await client.expect('get of a key whose TTL was cleared by set', getRequest(kept), { value: 'b' });
    },
  },
];
