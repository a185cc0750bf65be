/**
 * The directory `kvraft` beside Redis's files.
 *
 *     server-<id>/      the data; the id is 0 unless the server has joined another
 *     single-server/    the generated configuration, the secret, the token, and:
 *       redis.json      the `SyncRecord`
 *       replicas.json   the `MemberRecord`
 *       users.json      fingerprints of the users at the last start, ACL LOAD or ACL SAVE
 *       loading         exists until a load is complete, and has the `EarlierData` that the load replaces, if any
 *       replacing       is that file while the earlier data moves away or back
 *       unchanged       exists while the server is stopped, and its keys are those that Redis's files had at the last sync
 *       nosave          exists while the server is stopped by SHUTDOWN NOSAVE, which gives up the writes since the last sync
 *       plain-acl       exists once the server has started with users that do not depend on release 5's quoting in an ACL file
 *     replaced/         data that a save or a new load has replaced
 *     tmp/              temporary files of a load
 *     write-back/       those of a save
 */
import { createHash } from 'node:crypto';
import { basename, dirname, join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../base/clock.ts';
import { compactTime } from '../../base/compact-time.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { oneAtATime } from '../../base/one-at-a-time.ts';
import { isMoved, refuseMovedData } from '../../server/members/moved-data.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { readTextOn, type Vfs } from '../../storage/wal/vfs.ts';
import { lastEndpoints } from '../../server/members/known-addresses.ts';
import { ALONE } from '../../server/config/plain-config.ts';
import { dataDirectories, REDIS_TOKEN_FILE, REDIS_VOLUME, singleFileOf } from '../config/layout.ts';
import { SECRET_FILE } from '../config/new-config.ts';
import type { Fingerprint } from './redis-files.ts';
import { redisReader, type RedisReader } from './redis-reader.ts';
import type { MemberRecord, MemberVolume } from '../../server/members/replicaof/member-record.ts';
import type { Invitation } from '../../server/members/replicaof/messages.ts';
import type { Position } from './replicas/position.ts';
import type { FileNames } from './settings.ts';
import { fromStored, toStored } from './stored-record.ts';
import { invalid } from './syntax.ts';
import { withDirectory } from './temporary-files.ts';

/** Describes the last sync, which is a load or a save. */
export interface SyncRecord {
  readonly files: readonly Fingerprint[];
  /** The version of the store that has the same keys as the files, or null. */
  readonly version: number | null;
  /** True if kvraft has written the files. */
  readonly isWriteBack: boolean;
  /** The identity of a file that kvraft never changes. If it differs, the whole directory has been copied. */
  readonly home?: string;
  /** The time at which the server began its last normal stop. Absent while it runs. */
  readonly stoppedAtMs?: number | undefined;
  /** As of the last start. */
  readonly names?: FileNames;
  readonly rdbVersion?: string | undefined;
  /** The files that the cluster began with or an operator has since given up, or null if there were none. Absent before release 6. */
  readonly loaded?: Position | null;
}

const MEMBER_FILE = 'replicas.json';
const LONE_SERVER: MemberRecord = { stage: 'alone', serverId: ALONE, replaces: [] };

export const REPLACED = 'replaced';
const STAGING = 'write-back';

type Mark = 'loading' | 'replacing' | 'unchanged' | 'nosave' | 'plain-acl';

/** What comes back if a load does not complete. */
interface EarlierData {
  /** Relative to the volume. */
  readonly path: string;
  readonly marks: readonly Mark[];
  /** Absent before release 7. */
  readonly record?: SyncRecord;
}

export interface Comparison {
  readonly files: readonly Fingerprint[];
  /** The names of the files that are new or different since the last sync. A deleted file has no data to miss. */
  readonly changed: readonly string[];
  /** The files that have the same contents as at the last sync, but have been copied into place since, as for a restore. */
  readonly restored: readonly string[];
  /** The values of `--use-data`. They depend on the files, so that a forgotten flag does not decide a later conflict. */
  readonly choices: { readonly redis: string; readonly kvraft: string };
}

/** The simulator has its own. */
export interface VolumeMachine {
  readonly clock: Clock;
  readonly vfs: Vfs;
  readonly reader: RedisReader;
}

const THIS_MACHINE: VolumeMachine = { clock: nodeClock, vfs: nodeVfs, reader: redisReader };

export class Volume implements MemberVolume {
  /** Redis's directory. */
  readonly directory: string;
  readonly volume: string;
  readonly singleFile: string;
  readonly tokenFile: string;
  readonly secretFile: string;
  readonly machine: VolumeMachine;
  /** The value of `--use-data` that an operator has chosen while this process was running. */
  choice = '';
  readonly #vfs: Vfs;
  #member: MemberRecord;
  /** The files at the last comparison, so that a changed one is not read again for each save that it prevents. */
  #compared: readonly Fingerprint[] = [];

  /** Throws if the data belongs to a server with a configuration of its own, or has been moved. */
  constructor(directory: string, machine = THIS_MACHINE) {
    this.machine = machine;
    this.#vfs = machine.vfs;
    this.directory = directory;
    this.volume = join(directory, REDIS_VOLUME);
    this.singleFile = singleFileOf(this.volume);
    this.tokenFile = this.#path(REDIS_TOKEN_FILE);
    this.secretFile = this.#path(SECRET_FILE);
    this.#member = (this.#read(MEMBER_FILE) as MemberRecord | null) ?? LONE_SERVER;
    refuseMovedData(this.#data, this.#vfs);
    const own = this.#vfs.exists(this.singleFile) ? this.#data : '';
    const other = dataDirectories(this, (path) => this.#vfs.entries(path)).find(
      (name) => join(this.volume, name) !== own,
    );
    const hasGrown = this.#member === LONE_SERVER && lastEndpoints(this.#vfs, this.#data) !== null;
    if (other !== undefined || hasGrown)
      throw invalid(
        `${other === undefined ? this.#data : join(this.volume, other)} belongs to a server with a configuration: run kvraft server with that configuration, ` +
          'or copy its data with kvraft export',
      );
  }

  get #data(): string {
    return join(this.volume, `server-${this.#member.serverId}`);
  }

  get member(): MemberRecord {
    return this.#member;
  }

  updateMember(fields: Partial<MemberRecord>): void {
    const member = { ...this.#member, ...fields };
    const text = JSON.stringify(member);
    if (text === JSON.stringify(this.#member)) return;
    this.#vfs.makeDirectory(dirname(this.singleFile));
    this.#vfs.replace(this.#path(MEMBER_FILE), `${text}\n`);
    this.#member = member;
  }

  get loaded(): Position | null {
    return this.record.loaded ?? null;
  }

  adopt({ secret, token, loaded }: Invitation): void {
    this.#vfs.replace(this.secretFile, secret);
    this.#vfs.replace(this.tokenFile, token);
    this.recordSync({
      files: this.record.files,
      version: null,
      isWriteBack: false,
      loaded: loaded as Position | null,
    });
  }

  /** Removes the data of a stopped server, and all that describes it. Returns its new path if it `keeps` the data. */
  clearData(keeps: boolean): string | null {
    const path = keeps && this.#vfs.exists(this.#data) ? this.#archivePath() : null;
    if (path !== null) this.#move(this.#data, path);
    for (const each of [this.#data, this.#path('users.json')]) this.#vfs.removeAll(each);
    for (const mark of ['loading', 'unchanged', 'nosave'] as const) this.unmark(mark);
    this.#vfs.syncDirectory(this.volume);
    return path;
  }

  forgetCluster(): void {
    for (const path of [this.#path('redis.json'), this.secretFile, this.tokenFile]) this.#vfs.removeAll(path);
    this.#vfs.syncDirectory(dirname(this.singleFile));
  }

  /** Whether `kvraft install` is taking the data over from the running server. */
  get isMoved(): boolean {
    return isMoved(this.#data, this.#vfs);
  }

  get isLoaded(): boolean {
    return this.#vfs.exists(this.#data) && !this.has('loading') && this.#member.stage !== 'waiting';
  }

  get hasIncompleteLoad(): boolean {
    return this.has('loading') || this.has('replacing');
  }

  /** Whether the data of a completed load is missing. Redis's files then lack the writes since the last sync. */
  get hasLostData(): boolean {
    return (
      !this.#vfs.exists(this.#data) && !this.hasIncompleteLoad && this.#vfs.exists(this.#path('redis.json'))
    );
  }

  /** Without a readable record, all of Redis's files count as changed. */
  get record(): SyncRecord {
    const stored = this.#read('redis.json') as SyncRecord | null;
    return stored === null ? { files: [], version: null, isWriteBack: false } : fromStored(stored);
  }

  updateRecord(fields: Partial<SyncRecord>): void {
    const text = JSON.stringify(toStored({ ...this.record, ...fields }));
    if (text !== JSON.stringify(this.#read('redis.json')))
      this.#vfs.replace(this.#path('redis.json'), `${text}\n`);
  }

  /** Records files that are in place now. */
  recordSync(fields: Partial<SyncRecord> & Pick<SyncRecord, 'files'>): void {
    this.updateRecord({
      ...fields,
      home: this.machine.reader.stampsOf(this.secretFile).identity,
      stoppedAtMs: undefined,
    });
  }

  /** The fingerprints by name, or null without a readable record. */
  get syncedUsers(): ReadonlyMap<string, string> | null {
    const entries = this.#read('users.json') as [string, string][] | null;
    return entries && new Map(entries);
  }

  recordUsers(fingerprints: ReadonlyMap<string, string>): void {
    if (!isDeepStrictEqual(this.syncedUsers, fingerprints))
      this.#vfs.replace(this.#path('users.json'), `${JSON.stringify([...fingerprints])}\n`);
  }

  has(mark: Mark): boolean {
    return this.#vfs.exists(this.#path(mark));
  }

  mark(mark: Mark, text = ''): void {
    this.#vfs.replace(this.#path(mark), text);
  }

  unmark(mark: Mark): void {
    if (!this.has(mark)) return;
    this.#vfs.remove(this.#path(mark));
    this.#vfs.syncDirectory(dirname(this.singleFile));
  }

  async compare(names: FileNames): Promise<Comparison> {
    const { record } = this;
    const known = record.files;
    const files = (this.#compared = await this.machine.reader.fingerprintsOf(this.directory, names, [
      ...known,
      ...this.#compared,
    ]));
    const recordOf = ({ name, hash }: Fingerprint): Fingerprint | undefined =>
      known.findLast((each) => each.name === name && each.hash === hash);
    const restored = files.filter((file) => this.#isRestored(file, recordOf(file), record));
    const facts = [...[...known, ...files].map(({ hash }) => hash), ...restored.map(({ stamp }) => stamp)];
    const id = createHash('sha256').update(facts.join()).digest('hex').slice(0, 8);
    return {
      files,
      changed: files.filter((file) => recordOf(file) === undefined).map(({ name }) => name),
      restored: restored.map(({ name }) => name),
      choices: { redis: `redis-${id}`, kvraft: `kvraft-${id}` },
    };
  }

  /** What has happened to kvraft's own files too, such as a copy of the volume or `chown -R`, is no restore. */
  #isRestored(
    file: Fingerprint,
    before: Fingerprint | undefined,
    { home, stoppedAtMs = Infinity }: SyncRecord,
  ): boolean {
    if (before?.identity === undefined || before.stamp === file.stamp) return false;
    const own = this.secretFile;
    if (this.machine.reader.stampsOf(own).identity !== home) return false;
    // `cp -p` onto an existing file keeps its identity. While the server runs, that looks like a backup job that makes a hard link.
    const isTouched = (path: string): boolean => this.machine.reader.changedAtMs(path) > stoppedAtMs;
    return (
      before.identity !== file.identity || (isTouched(join(this.directory, file.name)) && !isTouched(own))
    );
  }

  /** Creates a directory for replaced data. */
  newArchive(): string {
    const parent = join(this.volume, REPLACED);
    const time = compactTime(new Date(this.machine.clock.wallMs()));
    let number = 1;
    while (this.#vfs.exists(join(parent, `${time}-${number}`))) number++;
    const archive = join(parent, `${time}-${number}`);
    this.#vfs.makeDirectory(archive);
    return archive;
  }

  /** Prepares another load. Returns the new path of the server's data. */
  archiveData(): string {
    const path = this.#archivePath();
    const marks = (['unchanged', 'nosave'] as const).filter((mark) => this.has(mark));
    const earlier: EarlierData = { path: relative(this.volume, path), marks, record: this.record };
    // `loading` must never apply to the earlier data, but a crash must not lose track of that either.
    this.mark('replacing', JSON.stringify(earlier));
    this.#move(this.#data, path);
    this.#move(this.#path('replacing'), this.#path('loading'));
    return path;
  }

  #archivePath(): string {
    return join(this.newArchive(), basename(this.#data));
  }

  #move(from: string, to: string): void {
    this.#vfs.rename(from, to);
    for (const directory of new Set([dirname(to), dirname(from)])) this.#vfs.syncDirectory(directory);
  }

  /** Deletes what an incomplete load has left, and puts back the data that it was to replace. */
  discardLoad(): void {
    if (!this.isLoaded && !this.has('replacing')) {
      for (const path of [this.#data, join(this.volume, 'tmp')]) this.#vfs.removeAll(path);
      this.#vfs.syncDirectory(this.volume);
      if (this.#earlierIn('loading') !== null) this.#move(this.#path('loading'), this.#path('replacing'));
    }
    const earlier = this.#earlierIn('replacing');
    if (earlier !== null && !this.#vfs.exists(this.#data)) {
      // The load can have recorded its files already, which would hide that they differ from this data.
      if (earlier.record !== undefined) this.updateRecord(earlier.record);
      this.#move(join(this.volume, earlier.path), this.#data);
      for (const mark of earlier.marks) this.mark(mark);
    }
    this.unmark('replacing');
  }

  /** Null unless the mark names data that is in `replaced`. */
  #earlierIn(mark: Mark): EarlierData | null {
    const earlier = this.#read(mark) as EarlierData | null;
    return earlier !== null && this.#vfs.exists(join(this.volume, earlier.path)) ? earlier : null;
  }

  /** Runs a load with its temporary files in the volume, unless TMPDIR is set. A container may have no other space. */
  withTemporaryFiles<T>(work: () => Promise<T>): Promise<T> {
    return this.#inTurn(() =>
      this.machine.reader.withTemporaryFiles(join(this.volume, 'tmp'), work),
    ) as Promise<T>;
  }

  /** A comparison of files can outlast the run that has begun it. */
  readonly #inTurn = oneAtATime((work: () => Promise<unknown>) => work());

  /** Runs a save with an empty directory for its files. */
  withStaging<T>(work: (path: string) => Promise<T>): Promise<T> {
    return withDirectory(join(this.volume, STAGING), work);
  }

  /** Deletes what an interrupted save has left. */
  discardSave(): void {
    this.#vfs.removeAll(join(this.volume, STAGING));
  }

  /** Returns null if the file is missing or is not JSON. */
  #read(name: string): unknown {
    try {
      return JSON.parse(readTextOn(this.#vfs, this.#path(name)));
    } catch (error) {
      if (error instanceof SyntaxError || (error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw error;
    }
  }

  #path(name: string): string {
    return join(dirname(this.singleFile), name);
  }
}
