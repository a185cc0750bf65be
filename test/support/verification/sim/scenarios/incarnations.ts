import { messageOf } from '#dist/common/errors.js';
import type { Prng } from '#dist/base/prng.js';
import { BackupReader } from '#dist/client/backup-reader.js';
import type { ClientCore } from '#dist/client/core.js';
import { Restorer, versionAfter } from '#dist/client/restorer.js';
import { parseReply, type RpcRecord } from '#dist/api/rpc/rpc-replies.js';
import type { SimServer } from '#dist/verification/sim/sim-server.js';
import {
  SMALL_LOG,
  Stage,
  UNRELIABLE_NETWORK,
  type StageOptions,
} from '#dist/verification/sim/scenarios/stage.js';
import { TypedClients, type TypedClient } from '#dist/verification/sim/scenarios/typed-clients.js';

const STEP_MS_MAX = 5_000;
const RETRY_MS = 50;
const INCARNATIONS = 3;
/** Enough keys that a backup needs more than one block. */
const KEYS = 70;
const VALUE_BYTES = 8_000;
/** After several failed snapshot transfers, a leader backs off from the follower for minutes. */
const SNAPSHOT_MS_MAX = 600_000;
/** The wall time between the loss of a cluster and its restore. */
const BETWEEN_MS = 1_000;
/** How long servers may run older builds. Until they are upgraded, the cluster may refuse a backup or a restore. */
const MIXED_MS = 10_000;

const STAGE: StageOptions = {
  servers: 3,
  network: UNRELIABLE_NETWORK,
  // A server that was down for a while needs a snapshot.
  replica: { ...SMALL_LOG, logBytesMax: 600_000 },
  segmentBytes: 2 ** 21,
  // With rare checkpoints, much of the state is only in memory.
  checkpointBytes: 200_000,
};

/** An acknowledged write. */
interface Confirmed {
  readonly value: string;
  readonly version: number;
}

interface Backup {
  readonly id: string;
  readonly version: number;
  readonly logTimeMs: number;
  readonly takenAtMs: number;
  readonly blocks: readonly Uint8Array[];
  /** The writes that were acknowledged before the backup started. */
  readonly holds: ReadonlyMap<string, Confirmed>;
}

/** The state that carries over from one incarnation of the cluster to the next. */
interface History {
  /** The wall time at which the current incarnation started. */
  wallMs: number;
  /** The highest version ever reported to a client. */
  versionMax: number;
}

/**
 * Backs up a cluster while clients write and servers fail, then restores the backup several times, each time
 * after losing the previous cluster. Returns the failure, or null: an acknowledged write that is missing, a
 * partial restore that is served, or a version that is reused.
 */
export function playRestores(seed: number): string | null {
  const history: History = { wallMs: 0, versionMax: 0 };
  // Use second machines in only half of the seeds: they slow down server discovery, so clients miss short-lived errors.
  const options = { ...STAGE, hasSecondMachines: seed % 2 === 0 };
  try {
    const backup = firstIncarnation(new Stage(seed, options), history);
    for (let incarnation = 2; incarnation <= INCARNATIONS; incarnation++)
      nextIncarnation(new Stage(seed * INCARNATIONS + incarnation, options), backup, history);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}

function firstIncarnation(stage: Stage, history: History): Backup {
  stage.startAll();
  stage.leader();
  const clients = new TypedClients(stage);
  const writer = new Writer(stage, clients, history);
  const trouble = new Trouble(stage);
  writer.write(KEYS);
  let backup: Backup | null = null;
  const take = (): void => {
    const takenAtMs = Math.floor(history.wallMs + stage.scheduler.nowMs);
    takeBackup(clients.open(), takenAtMs, writer, stage.prng, (taken) => {
      if (taken === null) stage.scheduler.schedule(RETRY_MS, take);
      else backup = taken;
    });
  };
  stage.until('half of the keys are written', () => writer.confirmed.size >= KEYS / 2);
  take();
  stage.until('a backup is taken', () => backup !== null, 120_000);
  trouble.end();
  stage.until('all keys are written', () => writer.isIdle, 60_000);
  stage.finish();
  history.wallMs += stage.scheduler.nowMs + BETWEEN_MS;
  stage.expect(backup !== null, 'there is a backup');
  return backup as unknown as Backup;
}

function nextIncarnation(stage: Stage, backup: Backup, history: History): void {
  stage.startAll();
  stage.leader();
  const clients = new TypedClients(stage);
  const trouble = new Trouble(stage);
  let isOver = false;
  let endsAt: number | null = null;
  const restore = (): void => {
    const client = clients.open();
    // The restoring client may be killed, and another one then resumes.
    if (stage.prng.chance(0.5)) client.process.after(stage.prng.below(400), () => client.process.crash());
    const nowMs = history.wallMs + stage.scheduler.nowMs;
    fill(client, backup, nowMs, stage.prng, {
      ending: () => (endsAt ??= stage.scheduler.nowMs),
      ended: (isWhole) => (isOver ||= isWhole),
    });
    if (!isOver) stage.scheduler.schedule(1_000 + stage.prng.below(1_000), () => !isOver && restore());
  };
  restore();
  const reader = clients.open();
  const [first] = backup.holds.keys();
  const look = (): void => {
    if (isOver || first === undefined) return;
    get(reader.core, first, reader.process.clock.monotonicMs() + 200, (record) => {
      // Once the final request is sent, the restore may be complete before any client knows.
      if (endsAt === null) stage.expect(record === null, 'a partly restored backup is not served');
      reader.process.after(20, look);
    });
  };
  look();
  stage.until('the restore completes', () => isOver, 120_000);
  trouble.end();

  // Use a new client, which connects to the leader. A follower that waits for a snapshot would reply late.
  const { core } = clients.open();
  const missing = new Set(backup.holds.keys());
  for (const [key, { value, version }] of backup.holds) {
    get(core, key, Infinity, (record) => {
      const isSame = record !== null && Buffer.from(record.value).toString() === value;
      stage.expect(isSame, `${key} was restored`);
      stage.expect(
        record?.version === version,
        `${key} has its original version ${version}, not ${record?.version}`,
      );
      missing.delete(key);
    });
  }
  stage.until('all keys are read', () => missing.size === 0, SNAPSHOT_MS_MAX);
  const before = history.versionMax;
  const writer = new Writer(stage, clients, history);
  writer.write(5);
  stage.until('new keys are written', () => writer.isIdle);
  for (const { version } of writer.confirmed.values())
    stage.expect(
      version > before,
      `version ${version} is above ${before}, the highest version from before the restore`,
    );
  stage.finish();
  history.wallMs += stage.scheduler.nowMs + BETWEEN_MS;
}

/** Writes a sequence of keys, each once, and records the acknowledgements. */
class Writer {
  readonly confirmed = new Map<string, Confirmed>();
  readonly #core: ClientCore;
  readonly #history: History;
  #left = 0;

  constructor(stage: Stage, clients: TypedClients, history: History) {
    this.#core = clients.open().core;
    this.#history = history;
    stage.say('a client starts writing');
  }

  get isIdle(): boolean {
    return this.#left === 0;
  }

  write(count: number): void {
    this.#left = count;
    this.#next();
  }

  #next(): void {
    if (this.isIdle) return;
    const key = `key-${this.#left}`;
    const value = `${this.#left};`.repeat(VALUE_BYTES / 4);
    const op = { op: 'set', key, value: Buffer.from(value), flags: 0, ttlMs: 0, when: 'always' } as const;
    this.#core.write({ ops: [op], atomic: false, fence: null, deadlineMs: Infinity }, (outcome) => {
      if (!outcome.ok) throw outcome.error;
      const { version = 0 } = outcome.value[0] ?? {};
      this.confirmed.set(key, { value, version });
      this.#history.versionMax = Math.max(this.#history.versionMax, version);
      this.#left--;
      this.#next();
    });
  }
}

/** Takes a backup. Passes null to `done` if the server is lost. */
function takeBackup(
  { core, process: { clock } }: TypedClient,
  takenAtMs: number,
  { confirmed }: Writer,
  prng: Prng,
  done: (backup: Backup | null) => void,
): void {
  const reader = new BackupReader(core, clock, STEP_MS_MAX);
  const holds = new Map(confirmed);
  const blocks: Uint8Array[] = [];
  reader.open(false, (opened) => {
    if (!opened.ok) return done(null);
    const { version, logTimeMs } = opened.value;
    const id = prng.uint32().toString(16).padStart(32, '0');
    const next = (): void =>
      reader.next((outcome) => {
        if (!outcome.ok) return done(null);
        if (outcome.value === null) return done({ id, version, logTimeMs, takenAtMs, blocks, holds });
        blocks.push(Uint8Array.from(outcome.value));
        next();
      });
    next();
  });
}

interface Filling {
  /** Called just before the request that completes the restore. */
  readonly ending: () => void;
  readonly ended: (isWhole: boolean) => void;
}

function fill(
  { core, process: { clock } }: TypedClient,
  { id, version, logTimeMs, takenAtMs, blocks }: Backup,
  nowMs: number,
  prng: Prng,
  { ending, ended }: Filling,
): void {
  const backup = { id, version: versionAfter(version, takenAtMs, nowMs), logTimeMs, takenAtMs };
  const restorer = new Restorer(core, clock, STEP_MS_MAX, backup);
  restorer.begin(prng.uint32(), (begun) => {
    // Another client may have completed the restore and died before it got the response.
    if (!begun.ok) return ended(begun.error.code === 'EXISTS');
    const { next, isOver } = begun.value;
    if (isOver) return ended(next === blocks.length);
    let left = blocks.length - next;
    const end = (): void => {
      ending();
      restorer.end(blocks.length, (outcome) => ended(outcome.ok));
    };
    if (left === 0) end();
    for (const [i, block] of blocks.entries()) {
      if (i < next) continue;
      restorer.send(i, block, (outcome) => {
        if (outcome.ok && --left === 0) end();
      });
    }
  });
}

/** Reads a key. Passes null to `done` if the key is missing or the read fails. */
function get(
  core: ClientCore,
  key: string,
  deadlineMs: number,
  done: (record: RpcRecord | null) => void,
): void {
  const request = { type: 'get', stale: false, keys: [key] } as const;
  core.call({ request, parse: parseReply.get, deadlineMs, waits: false, only: null }, (outcome) =>
    done(outcome.ok ? (outcome.value[0] ?? null) : null),
  );
}

/** Crashes, pauses, isolates or (if enabled) moves one server at a time until `end` is called. */
class Trouble {
  readonly #stage: Stage;
  #isOver = false;

  constructor(stage: Stage) {
    this.#stage = stage;
    stage.scheduler.schedule(MIXED_MS, () => {
      if (!this.#isOver) for (const server of stage.servers) server.upgrade();
    });
    this.#later();
  }

  end(): void {
    this.#isOver = true;
    this.#stage.heal();
    for (const server of this.#stage.servers) {
      // Restart every server to reset the leader's backoff after failed snapshot transfers, which can last minutes.
      server.crash();
      server.start();
    }
  }

  #later(): void {
    const { scheduler, prng } = this.#stage;
    scheduler.schedule(100 + prng.below(600), () => {
      if (this.#isOver) return;
      this.#happen();
      this.#later();
    });
  }

  #happen(): void {
    const stage = this.#stage;
    stage.heal();
    for (const server of stage.servers) server.start();
    const running = stage.servers.filter(({ isOutside }) => !isOutside);
    const server = running[stage.prng.below(running.length)] as SimServer;
    const kind = stage.prng.below(stage.world.hasSecondMachines ? 4 : 3);
    if (kind === 3) stage.cluster.special('move', server, stage.prng);
    else if (kind === 0) server.crash();
    else if (kind === 1) server.process?.pause(stage.prng.below(500));
    else stage.partition([server], stage.others(server));
  }
}
