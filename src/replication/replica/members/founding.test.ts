import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE_1 } from '../../../common/releases.ts';
import type { PeerIdentity } from '../../net/transport.ts';
import { silentLogger } from '../../../base/logger.ts';
import { createPrng } from '../../../base/prng.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import { SimDisk } from '../../../verification/sim/disk.ts';
import { Founding } from './founding.ts';
import { Identity } from './identity.ts';
import { Membership } from './membership.ts';

const WAIT_MS = 1_000;

/** Server 1 of three, with an empty data directory. Each `start` reopens the same directory. */
function newServer(foundingWaitMs = WAIT_MS) {
  const prng = createPrng(1);
  const vfs = new SimDisk({ prng, schedule: () => undefined }).mount();
  let nowMs = 0;
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_fields: unknown, text?: string) => warnings.push(text ?? '') };
  const clock = {
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer: () => ({ cancel() {} }),
    defer() {},
    nextTurn() {},
  };
  const start = (): Founding => {
    const identity = Identity.open(vfs, 'data', { serverId: 1, foundingServers: [1, 2, 3], prng });
    const membership = new Membership(new MemoryStorage());
    return new Founding({ membership, identity, logger, clock, options: { foundingWaitMs } });
  };
  return { start, warnings, pass: (ms: number) => (nowMs += ms) };
}

const peer = (member: number, clusterId = ''): PeerIdentity => ({
  clusterId,
  member,
  incarnation: `i${member}`,
  release: 2,
  needs: RELEASE_1,
});

test('new servers start an election once all of them are connected', () => {
  const founding = newServer().start();
  assert.equal(founding.mayElect(0), false);
  founding.onConnected(2);
  assert.equal(founding.mayElect(0), false);
  founding.onConnected(3);
  assert.equal(founding.mayElect(0), true);
});

test('a majority bootstraps the cluster after the wait, unless the wait is infinite', () => {
  const some = newServer();
  const founding = some.start();
  some.pass(WAIT_MS);
  assert.equal(founding.mayElect(0), true);
  const all = newServer(Infinity);
  const waiting = all.start();
  all.pass(1e9);
  assert.equal(waiting.mayElect(0), false);
});

test('a server that has seen a cluster never bootstraps one, even after a restart, and logs what to do', () => {
  const { start, warnings, pass } = newServer();
  start().hear(peer(2, 'c1'));
  const founding = start();
  founding.onConnected(2);
  founding.onConnected(3);
  assert.equal(founding.mayElect(0), false);
  pass(5_000);
  assert.equal(founding.mayElect(0), false);
  assert.equal(founding.mayElect(0), false);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0] ?? '', /--rebuild.*remove its data directory/);
});

test('a server always takes part in an election whose candidate has a log', () => {
  const founding = newServer(Infinity).start();
  founding.hear(peer(2, 'c1'));
  assert.equal(founding.mayElect(1), true);
});

test("cluster ids from unconfigured servers, or from a peer with this server's id, are ignored", () => {
  const { start, pass } = newServer();
  const founding = start();
  founding.hear(peer(4, 'c1'));
  founding.hear(peer(1, 'c1'));
  founding.hear(peer(2));
  pass(WAIT_MS);
  assert.equal(founding.mayElect(0), true);
});
