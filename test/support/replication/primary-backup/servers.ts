import assert from 'node:assert/strict';
import type { Ready as CoreReady } from '#dist/replication/raft/ready.js';
import {
  NO_MEMBER,
  type Entry,
  type HardState,
  type MemberId,
  type SnapshotMeta,
} from '#dist/replication/raft/types.js';
import { NO_CONF } from '#dist/replication/raft/config.js';
import { PrimaryBackup } from '#dist/replication/primary-backup/primary-backup.js';
import type { Incarnation, ServerMessage, View } from '#dist/replication/primary-backup/types.js';

type Ready = CoreReady<ServerMessage>;

const FOLDER = '0123456789abcdef';
export const UNREACHABLE_TICKS = 10;

/** The state that survives a crash. */
interface Disk {
  view: number;
  committed: number;
  base: { index: number; view: number; stampMs: number };
  entries: Entry[];
  applied: string[];
  appliedIndex: number;
}

/** One server core with a fake disk whose writes can be delayed. */
export class TestServer {
  readonly id: MemberId;
  readonly disk: Disk = {
    view: 0,
    committed: 0,
    base: { index: 0, view: 0, stampMs: 0 },
    entries: [],
    applied: [],
    appliedIndex: 0,
  };
  core: PrimaryBackup;
  boot = 0;
  /** Readys whose writes are pending while `diskIsSlow` is set. */
  readonly writing: Ready[] = [];
  diskIsSlow = false;
  isUp = true;
  /** A snapshot that was received but not yet installed. */
  staged: { readonly applied: readonly string[] } | null = null;
  /** The read index of each confirmed read, by context. */
  readonly reads = new Map<number, number>();
  readonly #servers: readonly MemberId[];

  constructor(id: MemberId, servers: readonly MemberId[]) {
    this.id = id;
    this.#servers = servers;
    this.core = this.#open();
  }

  get incarnation(): Incarnation {
    return { server: this.id, folder: FOLDER, boot: this.boot };
  }

  /** The data of the applied operations, joined by spaces. */
  get applied(): string {
    return this.disk.applied.join(' ');
  }

  /** Simulates a crash and restart. Pending writes are lost. */
  restart(): void {
    this.writing.length = 0;
    this.core = this.#open();
    this.isUp = true;
  }

  #open(): PrimaryBackup {
    this.boot++;
    const { view, committed, base, entries, appliedIndex } = this.disk;
    return new PrimaryBackup({
      incarnation: this.incarnation,
      servers: this.#servers,
      initial: {
        hardState: {
          term: view,
          votedFor: NO_MEMBER,
          commitIndex: Math.min(committed, entries.at(-1)?.index ?? base.index),
        },
        baseIndex: base.index,
        baseTerm: base.view,
        entries,
        appliedIndex,
        appliedStampMs: base.stampMs,
      },
      heartbeatTicks: 1,
      unreachableTicks: UNREACHABLE_TICKS,
      appendEntriesMax: 4,
      appendBytesMax: 1_000,
      inflightMessagesMax: 4,
      inflightBytesMax: 4_000,
      uncommittedBytesMax: 100,
      committedBytesMax: 1_000,
    });
  }

  /** Compacts the log up to the applied index. */
  compact(): void {
    const { disk, core } = this;
    const view = core.termAt(disk.appliedIndex) ?? 0;
    core.compact(disk.appliedIndex);
    disk.base = { index: disk.appliedIndex, view, stampMs: core.lastStampMs };
    disk.entries = disk.entries.filter(({ index }) => index > disk.appliedIndex);
  }

  write(ready: Ready): readonly ServerMessage[] {
    if (ready.hardState !== null) this.#keep(ready.hardState);
    for (const entry of ready.entries) {
      this.disk.entries = this.disk.entries.filter(({ index }) => index < entry.index);
      this.disk.entries.push(entry);
    }
    this.core.persisted(ready.seq);
    return ready.messagesAfterAppend.filter(({ view }) => view === this.core.term);
  }

  apply(entries: readonly Entry[]): void {
    for (const { index, data } of entries) {
      assert.equal(index, this.disk.appliedIndex + 1, 'operations are applied in their order');
      if (data.length > 0) this.disk.applied.push(Buffer.from(data).toString());
      this.disk.appliedIndex = index;
      this.core.applied(index);
    }
  }

  install({ index, term, stampMs }: SnapshotMeta, applied: readonly string[], hardState: HardState): void {
    this.disk.applied = [...applied];
    this.disk.appliedIndex = index;
    this.disk.base = { index, view: term, stampMs };
    this.disk.entries = [];
    this.#keep(hardState);
    this.core.applied(index);
  }

  #keep({ term, commitIndex }: HardState): void {
    this.disk.view = term;
    this.disk.committed = commitIndex;
  }
}

/** Server cores that exchange messages instantly, unless the test drops them. */
export class TestServers {
  readonly servers: ReadonlyMap<MemberId, TestServer>;
  view: View = { number: 0, primary: null, backup: null };
  /** Selects the messages to drop. */
  drops: (message: ServerMessage) => boolean = () => false;
  /** All sent messages, including dropped ones. */
  readonly sent: ServerMessage[] = [];
  /** Snapshot transfers that were requested but not yet performed. */
  readonly transfers: { from: TestServer; to: MemberId }[] = [];
  #inbox: ServerMessage[] = [];

  constructor(...ids: readonly MemberId[]) {
    this.servers = new Map(ids.map((id) => [id, new TestServer(id, ids)]));
  }

  at(id: MemberId): TestServer {
    const server = this.servers.get(id);
    assert.ok(server !== undefined);
    return server;
  }

  /** Creates the next view and announces it to all servers except those in `unaware`. */
  makeView(primary: MemberId, backup: MemberId | null, unaware: readonly MemberId[] = []): void {
    this.view = {
      number: this.view.number + 1,
      primary: this.at(primary).incarnation,
      backup: backup === null ? null : this.at(backup).incarnation,
    };
    for (const { id } of this.servers.values()) if (!unaware.includes(id)) this.announceView(id);
    this.settle();
  }

  announceView(id: MemberId): void {
    this.at(id).core.onView(this.view);
  }

  propose(id: MemberId, text: string): number | string {
    const result = this.at(id).core.propose(Buffer.from(text), 0);
    this.settle();
    return result;
  }

  read(id: MemberId, context: number): boolean {
    const { core } = this.at(id);
    const asked = core.readIndex(context, { from: id, minIndex: 0, stampMs: 0 });
    this.settle();
    return asked;
  }

  tick(count = 1): void {
    for (let i = 0; i < count; i++) {
      for (const { core, isUp } of this.servers.values()) if (isUp) core.tick();
      this.settle();
    }
  }

  /** Processes Readys and messages until all servers are idle. */
  settle(): void {
    for (let isBusy = true; isBusy;) {
      isBusy = false;
      for (const server of this.servers.values()) {
        while (server.isUp && server.core.hasReady()) {
          this.#process(server, server.core.ready());
          isBusy = true;
        }
      }
      const inbox = this.#inbox;
      this.#inbox = [];
      for (const message of inbox) this.deliver(message);
      isBusy ||= inbox.length > 0;
    }
  }

  /** Completes the pending disk writes of a server. */
  sync(id: MemberId): void {
    const server = this.at(id);
    for (const ready of server.writing.splice(0)) this.#send(server.write(ready));
    this.settle();
  }

  deliver(message: ServerMessage): void {
    const to = this.at(message.to);
    if (!to.isUp) return;
    if (message.type === 'AskRead') {
      const { from, context } = message;
      to.core.readIndex(context, { from, minIndex: 0, stampMs: 0 });
    } else to.core.step(message);
  }

  /** Completes the pending snapshot transfers, or fails them if `arrives` is false. */
  transfer(arrives: boolean): void {
    for (const { from, to } of this.transfers.splice(0)) {
      const index = from.disk.appliedIndex;
      const term = from.core.termAt(index) ?? 0;
      from.core.snapshotStarted(to, index);
      if (!arrives) {
        from.core.snapshotFailed(to);
        continue;
      }
      const receiver = this.at(to);
      receiver.staged = { applied: [...from.disk.applied] };
      receiver.core.step({
        type: 'InstallSnapshot',
        from: from.id,
        to,
        term: from.core.term,
        snapshot: { index, term, stampMs: from.core.lastStampMs, confState: NO_CONF },
      });
    }
    this.settle();
  }

  #process(server: TestServer, ready: Ready): void {
    this.#send(ready.messages);
    if (ready.snapshot !== null) {
      assert.ok(ready.hardState !== null && server.staged !== null);
      server.install(ready.snapshot, server.staged.applied, ready.hardState);
      server.staged = null;
    }
    if (server.diskIsSlow) server.writing.push(ready);
    else this.#send(server.write(ready));
    server.apply(ready.committedEntries);
    for (const { context, index } of ready.readStates) server.reads.set(context, index);
    for (const to of ready.snapshotsWanted) this.transfers.push({ from: server, to });
  }

  #send(messages: readonly ServerMessage[]): void {
    for (const message of messages) {
      this.sent.push(message);
      if (!this.drops(message)) this.#inbox.push(message);
    }
  }
}
