/** Clusters and a backup location in memory, with a clock that the test advances, for the real archiver and collector. */
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { MARGIN } from '#dist/api/version-margin.js';
import type { BackupNote } from '#dist/api/backup-notes.js';
import { Archiver } from '#dist/backup/archive/archiver.js';
import type { Feed } from '#dist/backup/archive/cluster-feed.js';
import { decodeObject } from '#dist/backup/archive/object-format.js';
import type { Plan } from '#dist/backup/archive/selection.js';
import { chainAfter, periodsOf } from '#dist/backup/archive/timelines.js';
import { readInventory } from '#dist/backup/inventory.js';
import type { Descent } from '#dist/backup/lineage.js';
import { LocationWriter } from '#dist/backup/location-writer.js';
import type { Chunks, Storage } from '#dist/backup/storage/storage.js';
import { KvraftError } from '#dist/common/errors.js';
import type { Entry } from '#dist/replication/raft/types.js';
import { decodeEntry, encodeProposals } from '#dist/replication/replica/log/envelope.js';
import { decodePage, exportLog } from '#dist/replication/replica/log/log-export.js';
import { decodeCommand, encodeCommand, type Command } from '#dist/state/commands.js';

export const HOUR_MS = 3_600_000;

export async function* chunksOf(bytes: Uint8Array): Chunks {
  yield bytes;
}

export class MemoryLocation implements Storage {
  readonly prefix = 'backup/';
  readonly objects = new Map<string, Buffer>();
  timeMs = Date.UTC(2020, 0);
  /** Called before and after each effect. */
  mayFail = (): void => undefined;
  isLocked = (_name: string): boolean => false;
  readonly counts = { listed: 0, removals: 0 };

  async *list(after = '') {
    for (const name of [...this.objects.keys()].filter((each) => each > after).sort()) {
      this.counts.listed++;
      yield { name, bytes: this.objects.get(name)?.length ?? 0, modifiedAtMs: 0 };
    }
  }

  read(name: string): Chunks {
    return chunksOf(this.objects.get(name) ?? assert.fail(`${name} does not exist`));
  }

  async write(name: string, chunks: Chunks): Promise<void> {
    this.mayFail();
    this.objects.set(name, await buffer(chunks));
    this.mayFail();
  }

  async remove(name: string): Promise<void> {
    this.counts.removals++;
    this.mayFail();
    if (this.isLocked(name)) throw new Error('it is locked');
    this.objects.delete(name);
  }

  /** The snapshots and segments. */
  get names(): string[] {
    return [...this.objects.keys()].filter((name) => !name.startsWith('.'));
  }

  async periods() {
    return (await readInventory(this)).timelines.flatMap(periodsOf);
  }

  /** Rebuilds the data of a `MemoryCluster` from the stored objects alone. */
  async replay({ period: { timeline, end }, snapshots: [snapshot], to }: Plan): Promise<string[]> {
    const contentOf = async (name: string) => buffer((await decodeObject(this.read(name), '', name)).blocks);
    assert.ok(snapshot !== undefined);
    const data = JSON.parse(String(await contentOf(snapshot.name))) as string[];
    let { index } = snapshot;
    for (const { name, after } of chainAfter(timeline.segments, index))
      for (const entry of decodePage(await contentOf(name), after)) {
        if (entry.index <= index) continue;
        if (to.by === 'timeMs' && entry.stampMs > to.value) return data;
        index = entry.index;
        data.push(...writesIn(timeline.clusterId, entry));
      }
    assert.equal(index, end.index);
    return data;
  }
}

function writesIn(clusterId: string, { data }: Entry): string[] {
  const content = decodeEntry(data);
  return (content?.kind === 'proposals' ? content.proposals : []).flatMap(({ command }) => {
    const decoded = decodeCommand(command);
    return decoded?.command === 'raise-versions' ? `${clusterId}:${decoded.above}` : [];
  });
}

export interface RunningArchiver {
  /** Runs one step after a delay. */
  (delayMs?: number): Promise<void>;
  /** Sends the signal, and rejects as the command would. */
  stop(): Promise<void>;
}

/** Its data is the list of its writes, after those that it has inherited. */
export class MemoryCluster {
  clusterId: string;
  log: Entry[] = [];
  firstIndex = 1;
  version = 0;
  reportedMs = 0;
  isDown = false;
  origin: Omit<Descent, 'clusterId'> | null = null;
  inherited: readonly string[] = [];
  readonly warnings: string[] = [];
  readonly notes = new Map<string, BackupNote>();
  readonly location: MemoryLocation;

  constructor(location = new MemoryLocation(), clusterId = 'a') {
    this.location = location;
    this.clusterId = clusterId;
  }

  /** Fills this new cluster, as a restore or a recovery does. */
  inherit(parent: string, data: readonly string[], above: number): void {
    this.origin = { ancestors: [parent], sinceMs: this.location.timeMs };
    this.inherited = data;
    this.version = above + MARGIN;
  }

  dataAt(timeMs = Infinity): string[] {
    const entries = this.log.filter(({ stampMs }) => stampMs <= timeMs);
    return [...this.inherited, ...entries.flatMap((entry) => writesIn(this.clusterId, entry))];
  }

  append(command: Command): void {
    const data = encodeProposals([
      { origin: 1, boot: 1, id: this.log.length, command: encodeCommand(command) },
    ]);
    this.log.push({
      index: this.log.length + 1,
      term: 1,
      type: 'normal',
      stampMs: this.location.timeMs,
      data,
    });
  }

  write(versions = 1): void {
    this.append({ command: 'raise-versions', above: (this.version += versions) });
  }

  #feed(): Feed {
    const { clusterId, location } = this;
    const end = () => ({ index: this.log.length, term: 1, stampMs: 0, timeMs: location.timeMs });
    return {
      clusterId,
      readLog: async (after) => {
        location.mayFail();
        if (clusterId !== this.clusterId || this.isDown) throw new KvraftError('WRONG_CLUSTER', 'injected');
        const entriesWithin = (from: number, count: number) => this.log.slice(from - 1, from - 1 + count);
        const page = exportLog({ firstIndex: this.firstIndex, termAt: () => 1, entriesWithin }, end(), after);
        if (page instanceof KvraftError) throw page;
        return { ...end(), entries: page.entries, state: { version: this.version, hash: '' } };
      },
      readSnapshot: (store) =>
        store(
          { ...end(), backup: 1, version: this.version, release: 4 },
          chunksOf(Buffer.from(JSON.stringify(this.dataAt()))),
        ),
      report: async (progress) => {
        this.append({ command: 'note-archive', ...progress });
        this.reportedMs = progress.timeMs || this.reportedMs;
      },
      note: async (note) => void this.notes.set(note.topic, note),
      descent: async (sinceMs) => ({ clusterId, ancestors: [], sinceMs, ...this.origin }),
      ownHost: async () => 'fd00::20',
      [Symbol.asyncDispose]: async () => undefined,
    };
  }

  start({ keepMs = 3 * HOUR_MS, uploadEveryMs = 1_000 } = {}): RunningArchiver {
    const [stop, deadline] = [new AbortController(), new AbortController()];
    const archiver = new Archiver({
      writer: new LocationWriter(this.location, { encrypt: null, allowsPlaintext: false }),
      ...{ signal: stop.signal, deadline: deadline.signal, snapshotEveryMs: HOUR_MS, keepMs, uploadEveryMs },
      connect: async () => this.#feed(),
      reporter: { info: () => undefined, warn: (message) => void this.warnings.push(message) },
    });
    const step = async (delayMs = 1_000): Promise<void> => {
      this.location.timeMs += delayMs;
      await archiver.step().catch((error: Error) => assert.equal(error.message, 'injected'));
      await archiver.settled();
    };
    return Object.assign(step, {
      stop() {
        stop.abort();
        // One attempt is enough, because the world stands still meanwhile.
        const finished = archiver.finish();
        deadline.abort();
        return finished;
      },
    });
  }
}
