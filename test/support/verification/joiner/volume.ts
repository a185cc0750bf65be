/**
 * Imitates `Volume`, `planLoad` and `memberFiles` of `redis-server` on a simulated disk. Each of their durable steps is one here too.
 * Redis's files are a list of writes.
 */
import { replaceFileOn, type Vfs } from '#dist/replication/wal/vfs.js';
import type { ServerAt } from '#dist/server/members/announcing.js';
import type { RedisFiles } from '#dist/server/members/replicaof/changed-files.js';
import type { MemberRecord, MemberVolume } from '#dist/server/members/replicaof/member-record.js';
import type { Invitation } from '#dist/server/members/replicaof/messages.js';

export interface Dump {
  /** Differs whenever Redis or an operator has written the file. */
  readonly stamp: number;
  readonly writes: readonly number[];
}

export interface Stored {
  readonly member: MemberRecord;
  /** The number of the data directory. A simulated disk cannot rename one, so moving the data aside changes this instead. */
  readonly data: number;
  /** Present until a load is complete, with the data directory that it replaces. */
  readonly loading?: { readonly earlier: number | null } | undefined;
  readonly secret: string;
  readonly dump: Dump | null;
  /** The stamp of the dump that was last loaded or dismissed. */
  readonly synced: number | null;
  readonly loaded: Dump | null;
  /** The members at the last repair, which `ClusterRecord` has in production. */
  readonly recorded?: readonly ServerAt[] | undefined;
}

const FILE = 'volume.json';

const EMPTY: Stored = {
  member: { stage: 'alone', serverId: 0, replaces: [] },
  ...{ data: 0, secret: '', dump: null, synced: null, loaded: null },
};

export const directoryOf = (data: number): string => `data-${data}`;

export class SimVolume implements MemberVolume {
  stored: Stored;
  /** The stamp of the dump that an operator has chosen while this process was running. */
  choice: number | null = null;
  /** Called before the server gives up its data. */
  onGiveUp: () => void = () => undefined;
  readonly #vfs: Vfs;

  constructor(vfs: Vfs) {
    this.#vfs = vfs;
    this.stored = vfs.exists(FILE)
      ? (JSON.parse(Buffer.from(vfs.readFile(FILE)).toString()) as Stored)
      : EMPTY;
  }

  get member(): MemberRecord {
    return this.stored.member;
  }

  get loaded(): Dump | null {
    return this.stored.loaded;
  }

  get directory(): string {
    return directoryOf(this.stored.data);
  }

  get isLoaded(): boolean {
    const { loading, member } = this.stored;
    return this.#vfs.exists(this.directory) && loading === undefined && member.stage !== 'waiting';
  }

  /** Redis's files, unless the server has loaded or dismissed them. */
  get changedDump(): Dump | null {
    const { dump, synced } = this.stored;
    return dump?.stamp === synced ? null : dump;
  }

  update(fields: Partial<Stored>): void {
    const text = JSON.stringify({ ...this.stored, ...fields });
    if (text === JSON.stringify(this.stored)) return;
    replaceFileOn(this.#vfs, FILE, text);
    this.#vfs.syncDirectory('');
    this.stored = JSON.parse(text) as Stored;
  }

  updateMember(fields: Partial<MemberRecord>): void {
    this.update({ member: { ...this.member, ...fields } });
  }

  clearData(keeps: boolean): string | null {
    const path = keeps && this.#vfs.exists(this.directory) ? this.directory : null;
    this.onGiveUp();
    this.update({ data: this.unusedData, loading: undefined, recorded: undefined });
    return path;
  }

  adopt({ secret, loaded }: Invitation): void {
    this.update({ secret });
    this.update({ loaded: loaded as Dump | null });
  }

  forgetSync(): void {
    this.update({ synced: null, loaded: null });
  }

  discardLoad(): void {
    const { loading } = this.stored;
    if (loading === undefined) return;
    this.update(
      loading.earlier === null ? { data: this.unusedData } : { data: loading.earlier, loading: undefined },
    );
  }

  /** Returns whether a primary loads Redis's files. The volume then has no data. */
  planLoad(): boolean {
    this.discardLoad();
    const { data } = this.stored;
    if (!this.isLoaded) this.update({ loading: { earlier: null } });
    else if (this.changedDump === null || this.changedDump.stamp !== this.choice) return false;
    else {
      this.onGiveUp();
      this.update({ data: this.unusedData, loading: { earlier: data } });
    }
    return true;
  }

  memberFiles(isPrimary: boolean, isCache: boolean): RedisFiles {
    const dump = this.changedDump;
    const dismiss = (isChosen: boolean): void =>
      this.update({ synced: dump?.stamp ?? null, ...(isChosen && isPrimary && { loaded: dump }) });
    const isDispensable = isCache && !isPrimary;
    if (dump !== null && isDispensable) dismiss(false);
    return {
      changed: dump === null || isDispensable ? [] : ['dump.rdb'],
      differenceFrom: async (loaded) =>
        dump?.writes.every((write) => (loaded as Dump | null)?.writes.includes(write)) === true
          ? null
          : 'they have other keys',
      dismiss: async (isChosen) => dismiss(isChosen),
      choose: () => void (this.choice = dump?.stamp ?? null),
    };
  }

  get unusedData(): number {
    let data = this.stored.data;
    while (this.#vfs.exists(directoryOf(data))) data++;
    return data;
  }
}
