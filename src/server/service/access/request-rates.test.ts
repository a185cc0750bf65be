import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QuotaLimits } from '../../../api/access-change.ts';
import { AccessScript } from '#test/support/state/access/access-script.js';
import { KvStateMachine } from '../../../state/machine/machine.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { TestService } from '#test/support/server/service/service.js';

class Bench {
  readonly clock = new ManualClock();
  readonly machine = new KvStateMachine(new MemoryStorage());
  readonly #service = new TestService(this.clock, this.machine);
  readonly #principal = this.#service.gate.principal();
  readonly #script: AccessScript;

  constructor() {
    this.machine.load();
    this.#script = new AccessScript(this.machine);
  }

  quota(prefix: string, limits: QuotaLimits): void {
    this.#script.change({ action: 'set-quota', prefix, ...limits });
  }

  /** Sends `times` requests for these keys at once, and returns how many are admitted. */
  ask(times: number, ...keys: readonly string[]): number {
    return Array.from({ length: times }, () =>
      this.#service.check(this.#principal, { type: 'keys', keys }),
    ).filter((no) => no === null).length;
  }
}

test('requests beyond the rate of a quota fail with a retryable error', () => {
  const bench = new Bench();
  bench.quota('a/', { requests: 10 });
  assert.equal(bench.ask(30, 'a/1'), 10);
  assert.equal(bench.ask(30, 'b'), 30);
  bench.clock.advance(500);
  assert.equal(bench.ask(30, 'a/2'), 5);
  bench.clock.advance(60_000);
  assert.equal(bench.ask(30, 'a/2'), 10, 'unused quota does not accumulate beyond one second');
  assert.equal(bench.ask(1, 'b'), 1);
});

test('a batch larger than the rate limit is admitted and delays later requests', () => {
  const bench = new Bench();
  bench.quota('a/', { requests: 10 });
  const many = Array.from({ length: 30 }, (_, i) => `a/${i}`);
  assert.equal(bench.ask(2, ...many), 1);
  bench.clock.advance(2_000);
  assert.equal(bench.ask(1, 'a/1'), 0);
  bench.clock.advance(1_000);
  assert.equal(bench.ask(1, 'a/1'), 1);
});

test('a request that one quota refuses does not count against others', () => {
  const bench = new Bench();
  bench.quota('', { requests: 10 });
  bench.quota('a/', { requests: 1 });
  assert.equal(bench.ask(20, 'a/1'), 1);
  assert.equal(bench.ask(20, 'b'), 9);
  bench.quota('a/', { requests: 3 });
  bench.clock.advance(1_000);
  assert.equal(bench.ask(20, 'a/1'), 3, 'a new limit applies immediately');
});
