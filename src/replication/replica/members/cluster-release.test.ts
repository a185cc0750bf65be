import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import { createPrng } from '../../../base/prng.ts';
import {
  DRAFT,
  needFor,
  OLDEST_RELEASE,
  RELEASE,
  RELEASE_1,
  versionFor,
  type ReleaseDraft,
} from '../../../common/releases.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { NO_MEMBER, type Entry } from '../../raft/types.ts';
import { SimDisk } from '../../../verification/sim/disk.ts';
import { applyRelease, ClusterRelease, isBlankLog, MIGRATION, releaseNeeded } from './cluster-release.ts';
import {
  decodeEntry,
  encodeProposals,
  holdsCommands,
  encodeRecord,
  releaseNeededBy,
  type ReleaseRecord,
} from '../log/envelope.ts';
import { Identity } from './identity.ts';

const FINISH_MS = 1_000;
const MEMBERS = [0, 1, 2];
const OLD = OLDEST_RELEASE;
const OLDEST: ReleaseRecord = { record: 'release', ...needFor(OLD) };
const NEWEST: ReleaseRecord = { record: 'release', ...needFor(RELEASE) };

const entry = (record: ReleaseRecord): Entry => ({
  index: 1,
  term: 1,
  type: 'normal',
  stampMs: 0,
  data: encodeRecord(record),
});

/** Server 0, running a build that supports `release`. The test plays the other members. */
class TestServer {
  readonly clock = new ManualClock();
  readonly store = Object.assign(new MemoryStorage(), {
    position: { index: 5, term: 1, stampMs: 0 },
    durablePosition: { index: 0, term: 0, stampMs: 0 },
    checkpoint: () => void this.steps.push('checkpoint'),
  });
  readonly steps: string[] = [];
  readonly logged: string[] = [];
  readonly machine = {
    isFrozen: false,
    needsReload: false,
    upgrade: (to: number) => void this.upgrades.push(to),
    load: () => {
      this.machine.needsReload = false;
      this.steps.push('load');
    },
  };
  readonly vfs = new SimDisk({ prng: createPrng(1), schedule: () => undefined }).mount();
  readonly identity: Identity;
  readonly release: ClusterRelease;
  readonly written: unknown[] = [];
  readonly dismissed: number[] = [];
  readonly upgrades: number[] = [];
  readonly connections = new Set<number>();

  constructor(release = RELEASE, state: ReleaseRecord | null = OLDEST) {
    this.identity = this.open(release);
    if (state !== null) {
      this.identity.need(state);
      applyRelease({ store: this.store, machine: {} }, state, 0);
    }
    this.release = new ClusterRelease({
      identity: this.identity,
      store: this.store,
      machine: this.machine,
      transport: {
        connected: (server) => this.connections.has(server),
        dismiss: (server) => this.dismissed.push(server),
      },
      clock: this.clock,
      logger: { ...silentLogger, info: (_, message) => void this.logged.push(message) },
      options: { finishUpgradeMs: FINISH_MS },
      append: (data) => this.written.push(decodeEntry(data)),
    });
  }

  open(release?: number): Identity {
    const setup = { serverId: 0, foundingServers: MEMBERS, prng: createPrng(7) };
    return Identity.open(this.vfs, 'data', release === undefined ? setup : { ...setup, release });
  }

  /** A release given as a number is the one that this source tree implements. */
  meet(member: number, release: number | ReleaseDraft, needs = RELEASE_1): string | null {
    this.connections.add(member);
    const build = typeof release === 'number' ? needFor(release) : release;
    return this.release.admit({ clusterId: '', member, incarnation: '', ...build, needs });
  }

  tick(leads = true): unknown {
    this.release.tick(MEMBERS, leads);
    return this.written.shift();
  }
}

const upgraded = { kind: 'record', record: NEWEST };

test('a cluster upgrades once all members have supported a release for the whole rollback window', () => {
  const server = new TestServer();
  server.meet(1, RELEASE);
  assert.equal(server.tick(), undefined);
  assert.match(server.release.waiting(MEMBERS), /^server 2 to be reachable$/);
  server.meet(2, OLD);
  server.clock.advance(FINISH_MS);
  assert.equal(server.tick(), undefined);
  assert.match(server.release.waiting(MEMBERS), /^server 2 to run kvraft 0\.7\.0 or newer$/);
  server.meet(2, RELEASE);
  assert.equal(server.tick(), undefined, 'the window starts when the last member is upgraded');
  assert.match(server.release.waiting(MEMBERS), /rollback window \(only to kvraft 0\.6\.0\) in /);
  server.clock.advance(FINISH_MS - 1);
  assert.equal(server.tick(), undefined);
  server.clock.advance(1);
  assert.deepEqual(server.tick(), upgraded);
  assert.equal(server.tick(), undefined, 'the record is appended once');
});

test('a finish request skips the rollback window, and a failed one is not remembered', () => {
  const server = new TestServer();
  server.meet(1, RELEASE);
  server.meet(2, RELEASE);
  server.connections.delete(2);
  server.release.finish(MEMBERS);
  server.connections.add(2);
  assert.equal(server.tick(), undefined);
  server.release.finish(MEMBERS);
  assert.deepEqual(server.written, [upgraded]);
});

test('the rollback window also runs on followers, so a new leader does not restart it', () => {
  const server = new TestServer();
  server.meet(1, RELEASE);
  server.meet(2, RELEASE);
  assert.equal(server.tick(false), undefined);
  server.clock.advance(FINISH_MS);
  assert.equal(server.tick(false), undefined);
  assert.deepEqual(server.tick(), upgraded);
  server.release.resetLeaderState();
  assert.deepEqual(server.tick(), upgraded, 'the record of an earlier term may have been lost');
});

test('a new cluster starts at the newest release that all connected members support', () => {
  const server = new TestServer(RELEASE, null);
  server.meet(1, RELEASE);
  server.release.found(MEMBERS);
  assert.deepEqual(server.written, [upgraded]);
  const mixed = new TestServer(RELEASE, null);
  mixed.meet(1, OLD);
  mixed.release.found(MEMBERS);
  assert.deepEqual(mixed.written, [{ kind: 'record', record: OLDEST }]);
});

test('before a release record is written, the data directory is marked and older members are disconnected', () => {
  const server = new TestServer();
  server.meet(1, OLD);
  server.meet(2, RELEASE);
  server.release.need(releaseNeededBy([entry(NEWEST)]));
  assert.deepEqual(server.dismissed, [1]);
  assert.match(
    server.meet(1, OLD) ?? '',
    /server 1 supports only release 6.* run kvraft 0\.7\.0 or newer there/,
  );
  assert.equal(server.meet(2, RELEASE), null);
  assert.equal(server.release.current, OLD, 'the version changes only when the record is applied');
  assert.throws(() => server.open(OLD), {
    code: 'UNSUPPORTED_VERSION',
    message: /run version 0\.7\.0 or newer; nothing/,
  });
  assert.equal(server.open().needs.release, RELEASE);
});

test('an older build refuses to write the record of a release that it does not support', () => {
  const server = new TestServer(OLD);
  assert.throws(() => server.release.need(releaseNeededBy([entry(NEWEST)])), { code: 'INTERNAL' });
  assert.equal(server.identity.needs.release, OLD);
});

test('an older build fails on contact with an upgraded cluster, and names the required version', () => {
  const server = new TestServer(OLD);
  const error = {
    code: 'UNSUPPORTED_VERSION',
    message: /supports only release 6: run version 0\.7\.0 or newer/,
  };
  assert.throws(() => server.meet(1, RELEASE, NEWEST), error);
});

test('the cluster version is stored in the state, and the state machine is upgraded once', () => {
  const server = new TestServer();
  server.release.apply(NEWEST, 5);
  server.release.apply(NEWEST, 6);
  assert.deepEqual(server.upgrades, [RELEASE]);
  server.release.load();
  assert.equal(server.release.current, RELEASE);
  assert.equal(server.release.waiting(MEMBERS), '');
  assert.equal(releaseNeeded(server.store, []).release, RELEASE);
});

test('a data directory no longer requires a release whose record was truncated from the log', () => {
  const server = new TestServer();
  assert.equal(releaseNeeded(server.store, [entry(NEWEST)]).release, RELEASE);
  server.identity.need(NEWEST);
  server.identity.need(releaseNeeded(server.store, []));
  assert.equal(server.open(OLD).needs.release, OLD);
});

test('a new store skips the rollback window only for its first release', () => {
  const server = new TestServer(RELEASE, null);
  server.meet(1, RELEASE);
  server.meet(2, OLD);
  server.release.found(MEMBERS);
  server.written.length = 0;
  server.release.apply(OLDEST, 5);
  server.meet(2, RELEASE);
  assert.equal(server.tick(), undefined);
  server.clock.advance(FINISH_MS);
  assert.deepEqual(server.tick(), upgraded);
});

const EARLIER: ReleaseRecord = { record: 'release', ...needFor(OLD - 1) };

test('a leader raises an earlier cluster version at once, but only to the oldest one that it serves', () => {
  const server = new TestServer(RELEASE, EARLIER);
  const { release, written } = server;
  server.meet(1, RELEASE);
  server.meet(2, RELEASE);
  release.finish(MEMBERS);
  server.tick();
  server.clock.advance(FINISH_MS);
  assert.equal(server.tick(), undefined, 'the newest release waits for the migration');
  release.migrate({ role: 'follower', term: 1 });
  release.migrate({ role: 'leader', term: 2 });
  assert.deepEqual(written, [], 'the entries of earlier terms come first');
  server.connections.clear();
  release.migrate({ role: 'leader', term: 1 });
  release.migrate({ role: 'leader', term: 1 });
  assert.deepEqual(written, [{ kind: 'record', record: OLDEST }]);
});

test('a migrated state is loaded only once it is durable, and no request is served before', () => {
  const { release, machine, store, steps, logged } = new TestServer(RELEASE, EARLIER);
  release.apply(OLDEST, 5);
  machine.needsReload = true;
  release.migrate({ role: 'follower', term: 1 });
  assert.deepEqual([steps, release.isMigrated], [['checkpoint'], false]);
  store.durablePosition = store.position;
  release.migrate({ role: 'follower', term: 1 });
  assert.deepEqual([steps, release.isMigrated], [['checkpoint', 'load'], true]);
  assert.equal(logged.at(-1), 'migrated the data of an earlier version');
});

test('a migration reports its progress, and gives advice only under an older leader', () => {
  const server = new TestServer(RELEASE, EARLIER);
  const { release, machine } = server;
  const waiting = (leaderId: number, commitIndex: number): string =>
    release.migration({ leaderId, commitIndex, lastIndex: 9 });
  server.meet(1, RELEASE);
  server.meet(2, OLD);
  assert.match(waiting(NO_MEMBER, 8), /^for the migration .* up to index 5 of 9$/);
  assert.match(waiting(NO_MEMBER, 5), /^for the migration .* needs a leader/);
  assert.match(waiting(1, 9), /^for the migration .* up to index 5 of 9$/);
  assert.match(waiting(2, 9), /finish the upgrade with kvraft 0\.6\.0, or stop all servers/);
  assert.equal(release.waiting(MEMBERS), MIGRATION);
  release.need(OLDEST);
  release.apply(OLDEST, 5);
  machine.isFrozen = machine.needsReload = true;
  assert.match(waiting(1, 9), /^for the migration .* writing its checkpoint$/);
  machine.isFrozen = machine.needsReload = false;
  assert.equal(waiting(1, 9), '');
  assert.equal(new TestServer(RELEASE, null).release.isMigrating, false, 'a new server');
});

test('a log with a command can no longer begin at any release', () => {
  const logOf = (...entries: Entry[]) => ({
    ...{ firstIndex: 1, lastIndex: entries.length },
    entries: (from: number, to: number) => entries.slice(from - 1, to - 1),
  });
  const empty = { ...entry(OLDEST), data: new Uint8Array(0) };
  const command = { ...empty, data: encodeProposals([{ origin: 0, boot: 1, id: 1, command: Buffer.of(1) }]) };
  assert.equal(isBlankLog(logOf(empty, entry(OLDEST)), holdsCommands), true);
  assert.equal(isBlankLog(logOf(empty, command, empty), holdsCommands), false);
  assert.equal(isBlankLog({ ...logOf(empty), firstIndex: 2 }, holdsCommands), false);
  assert.equal(
    isBlankLog({ ...logOf(empty), lastIndex: 2 }, holdsCommands),
    false,
    'an entry is not in memory',
  );
});

test('a log needs the newest release that it names, in any order', () => {
  assert.deepEqual(releaseNeededBy([entry(NEWEST), entry(OLDEST)]), NEWEST);
  assert.deepEqual(releaseNeededBy([entry(OLDEST), entry(NEWEST)]), NEWEST);
});

/** Every form of the newest release except the one that this build implements. Draft 0 is the final form. */
const otherDrafts = Array.from({ length: DRAFT + 2 }, (_, draft) => draft)
  .filter((draft) => draft !== DRAFT)
  .map((draft) => ({ release: RELEASE, version: versionFor(RELEASE), ...(draft !== 0 && { draft }) }));

test('a data directory of another draft is refused and left unchanged', () => {
  for (const need of otherDrafts) {
    const server = new TestServer(RELEASE);
    server.identity.need(need);
    const before = server.vfs.readFile('data/identity.json');
    const message = new RegExp(`^data holds data of .*release ${RELEASE}, but this build implements`);
    assert.throws(() => server.open(), { code: 'UNSUPPORTED_VERSION', message });
    assert.deepEqual(server.vfs.readFile('data/identity.json'), before);
  }
});

/** Two servers whose directories got a release: one from the log, and one from the state. */
function serversThatNeed(record: ReleaseRecord): TestServer[] {
  const fromLog = new TestServer(RELEASE);
  fromLog.release.need(releaseNeededBy([entry(record)]));
  const fromState = new TestServer(RELEASE);
  fromState.release.apply(record, 5);
  fromState.release.need(releaseNeeded(fromState.store, []));
  return [fromLog, fromState];
}

test('a data directory keeps its release, whether that came from the log or from the state', () => {
  for (const server of serversThatNeed(NEWEST)) {
    const { release, draft = 0 } = server.open().needs;
    assert.deepEqual([release, draft], [RELEASE, DRAFT]);
    for (let older = 1; older < RELEASE; older++)
      assert.throws(() => server.open(older), { code: 'UNSUPPORTED_VERSION' });
  }
});

test('a data directory keeps its draft, whether that came from the log or from the state', () => {
  const message = new RegExp(`holds data of draft ${DRAFT + 1} of release ${RELEASE},`);
  for (const server of serversThatNeed({ ...NEWEST, draft: DRAFT + 1 }))
    assert.throws(() => server.open(), { code: 'UNSUPPORTED_VERSION', message });
});

test('a peer of another draft is refused and does not count for an upgrade', () => {
  for (const build of otherDrafts) {
    const server = new TestServer(RELEASE);
    server.meet(1, RELEASE);
    assert.match(
      server.meet(2, build) ?? '',
      /^server 2 implements .*, but server 0 implements .*same build/,
    );
    server.release.finish(MEMBERS);
    assert.deepEqual(server.written, []);
  }
});

test('a final release accepts any draft of a later release as a peer, and a draft does not', () => {
  assert.equal(new TestServer(OLD).meet(1, { release: OLD + 1, draft: 7 }), null);
  const refusal = new TestServer(RELEASE).meet(1, { release: RELEASE + 1 });
  assert.equal(refusal === null, DRAFT === 0);
});
