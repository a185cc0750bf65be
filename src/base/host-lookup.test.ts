import assert from 'node:assert/strict';
import type { LookupAddress } from 'node:dns';
import { test } from 'node:test';
import { HostLookup } from './host-lookup.ts';

const first: LookupAddress[] = [
  { address: '192.0.2.1', family: 4 },
  { address: '2001:db8::1', family: 6 },
];
const second: LookupAddress[] = [{ address: '192.0.2.2', family: 4 }];

/** Creates a `HostLookup` with a fake resolver and clock that the test controls. */
function makeHosts() {
  let nowMs = 0;
  let asked = 0;
  let answer = (_error: Error | null, _addresses: LookupAddress[]): void => undefined;
  const hosts = new HostLookup(
    (_name, _options, done) => {
      asked++;
      answer = done;
    },
    { monotonicMs: () => nowMs },
  );
  return {
    ask: (all = true): Promise<unknown> =>
      new Promise((resolve) =>
        hosts.lookup('host', { all }, (error, ...address) => resolve(error?.message ?? address)),
      ),
    /** Completes the pending lookup after `afterMs`. */
    end: (afterMs: number, addresses: LookupAddress[]): void => {
      nowMs += afterMs;
      answer(null, addresses);
    },
    fail: (afterMs: number, code: string): void => {
      nowMs += afterMs;
      answer(Object.assign(new Error(code), { code }), []);
    },
    wait: (ms: number): void => void (nowMs += ms),
    get asked(): number {
      return asked;
    },
  };
}

test('a slow lookup is shared by concurrent callers, and cached for later ones', async () => {
  const hosts = makeHosts();
  const early = [hosts.ask(), hosts.ask(false)];
  hosts.end(5_000, first);
  assert.deepEqual(await Promise.all(early), [[first], ['192.0.2.1', 4]]);
  hosts.wait(20_000);
  assert.deepEqual(await hosts.ask(), [first]);
  assert.equal(hosts.asked, 1);
  hosts.wait(60_000);
  const late = hosts.ask();
  hosts.end(1, second);
  assert.deepEqual(await late, [second]);
});

test('a changed address is found at once if lookups are fast', async () => {
  const hosts = makeHosts();
  const before = hosts.ask();
  hosts.end(1, first);
  await before;
  hosts.wait(50);
  const after = hosts.ask();
  hosts.end(1, second);
  assert.deepEqual(await after, [second]);
});

test('a DNS failure falls back to the last known address, unless the name does not exist', async () => {
  const hosts = makeHosts();
  const ask = async (code: string): Promise<unknown> => {
    const answer = hosts.ask();
    hosts.fail(1, code);
    hosts.wait(1_000);
    return answer;
  };
  assert.equal(await ask('EAI_AGAIN'), 'EAI_AGAIN');
  const known = hosts.ask();
  hosts.end(1, first);
  await known;
  hosts.wait(1_000);
  assert.deepEqual(await ask('EAI_AGAIN'), [first]);
  assert.equal(await ask('ENOTFOUND'), 'ENOTFOUND');
});
