/**
 * The directory `kvraft` beside Redis's files.
 *
 *     server-<id>/      the data; the id is 0 unless the server has joined another
 *     single-server/    the generated configuration, the secret, the token, and:
 *       redis.json      the `SyncRecord`
 *       replicas.json   the `MemberRecord`
 *       users.json      fingerprints of the users at the last start, ACL LOAD or ACL SAVE
 *       loading         exists until a load is complete, and has the `EarlierData` that the load replaces, if any
 *       not-ready       exists while the Redis ports answer LOADING for a load, which lasts a little longer than `loading`
 *       unchanged       exists while the server is stopped, and its keys are those that Redis's files had at the last sync
 *       nosave          exists while the server is stopped by SHUTDOWN NOSAVE, which gives up the writes since the last sync
 *       plain-acl       exists once the server has started with users that do not depend on release 5's quoting in an ACL file
 *     replaced/         data that a save or a new load has replaced
 *     tmp/              temporary files of a load
 *     write-back/       those of a save
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { oneAtATime } from '../../base/one-at-a-time.ts';
import { PRIVATE_DIRECTORY, PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { isMoved, refuseMovedData } from '../../server/members/moved-data.ts';
import { nodeVfs } from '../../replication/wal/node-vfs.ts';
import { lastEndpoints } from '../../server/members/known-addresses.ts';
import { ALONE } from '../../server/config/plain-config.ts';
import { dataDirectories, REDIS_TOKEN_FILE, REDIS_VOLUME, singleFileOf } from '../config/layout.ts';
import { SECRET_FILE } from '../config/new-config.ts';
import { fingerprintsOf, stampsOf, type Fingerprint } from './redis-files.ts';
import type { MemberRecord, MemberVolume } from '../../server/members/replicaof/member-record.ts';
import type { Invitation } from '../../server/members/replicaof/messages.ts';
import type { Position } from './replicas/position.ts';
import type { FileNames } from './settings.ts';
import { fromStored, toStored } from './stored-record.ts';
import { invalid } from './syntax.ts';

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

const STAGING = 'write-back';

type Mark = 'loading' | 'not-ready' | 'unchanged' | 'nosave' | 'plain-acl';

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

export class Volume implements MemberVolume {
  /** Redis's directory. */
  readonly directory: string;
  readonly volume: string;
  readonly singleFile: string;
  readonly tokenFile: string;
  readonly secretFile: string;
  /** The value of `--use-data` that an operator has chosen while this process was running. */
  choice = '';
  #member: MemberRecord;
  /** The files at the last comparison, so that a changed one is not read again for each save that it prevents. */
  #compared: readonly Fingerprint[] = [];

  /** Throws if the data belongs to a server with a configuration of its own, or has been moved. */
  constructor(directory: string) {
    this.directory = directory;
    this.volume = join(directory, REDIS_VOLUME);
    this.singleFile = singleFileOf(this.volume);
    this.tokenFile = this.#path(REDIS_TOKEN_FILE);
    this.secretFile = this.#path(SECRET_FILE);
    this.#member = (this.#read(MEMBER_FILE) as MemberRecord | null) ?? LONE_SERVER;
    refuseMovedData(this.#data);
    const own = existsSync(this.singleFile) ? this.#data : '';
    const other = dataDirectories(this).find((name) => join(this.volume, name) !== own);
    const hasGrown = this.#member === LONE_SERVER && lastEndpoints(nodeVfs, this.#data) !== null;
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
    mkdirSync(dirname(this.singleFile), { recursive: true, mode: PRIVATE_DIRECTORY });
    replaceFile(this.#path(MEMBER_FILE), `${text}\n`, PRIVATE_FILE);
    this.#member = member;
  }

  get loaded(): Position | null {
    return this.record.loaded ?? null;
  }

  adopt({ secret, token, loaded }: Invitation): void {
    replaceFile(this.secretFile, secret, PRIVATE_FILE);
    replaceFile(this.tokenFile, token, PRIVATE_FILE);
    this.recordSync({
      files: this.record.files,
      version: null,
      isWriteBack: false,
      loaded: loaded as Position | null,
    });
  }

  /** Removes the data of a stopped server, and all that describes it. Returns its new path if it `keeps` the data. */
  clearData(keeps: boolean): string | null {
    const path = keeps && existsSync(this.#data) ? this.#moveData() : null;
    for (const each of [this.#data, this.#path('users.json')]) rmSync(each, { recursive: true, force: true });
    for (const mark of ['loading', 'unchanged', 'nosave'] as const) this.unmark(mark);
    nodeVfs.syncDirectory(this.volume);
    return path;
  }

  /** Makes the next start of a volume without data a first one. */
  forgetSync(): void {
    rmSync(this.#path('redis.json'), { force: true });
  }

  /** Whether `kvraft install` is taking the data over from the running server. */
  get isMoved(): boolean {
    return isMoved(this.#data);
  }

  get isLoaded(): boolean {
    return existsSync(this.#data) && !this.has('loading') && this.#member.stage !== 'waiting';
  }

  /** Whether the data of a completed load is missing. Redis's files then lack the writes since the last sync. */
  get hasLostData(): boolean {
    return !existsSync(this.#data) && !this.has('loading') && existsSync(this.#path('redis.json'));
  }

  /** Without a readable record, all of Redis's files count as changed. */
  get record(): SyncRecord {
    const stored = this.#read('redis.json') as SyncRecord | null;
    return stored === null ? { files: [], version: null, isWriteBack: false } : fromStored(stored);
  }

  updateRecord(fields: Partial<SyncRecord>): void {
    const text = JSON.stringify(toStored({ ...this.record, ...fields }));
    if (text !== JSON.stringify(this.#read('redis.json')))
      replaceFile(this.#path('redis.json'), `${text}\n`, PRIVATE_FILE);
  }

  /** Records files that are in place now. */
  recordSync(fields: Partial<SyncRecord> & Pick<SyncRecord, 'files'>): void {
    this.updateRecord({
      ...fields,
      home: stampsOf(this.secretFile).identity,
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
      replaceFile(this.#path('users.json'), `${JSON.stringify([...fingerprints])}\n`, PRIVATE_FILE);
  }

  has(mark: Mark): boolean {
    return existsSync(this.#path(mark));
  }

  mark(mark: Mark, text = ''): void {
    replaceFile(this.#path(mark), text, PRIVATE_FILE);
  }

  unmark(mark: Mark): void {
    if (!this.has(mark)) return;
    rmSync(this.#path(mark));
    nodeVfs.syncDirectory(dirname(this.singleFile));
  }

  async compare(names: FileNames): Promise<Comparison> {
    const { record } = this;
    const known = record.files;
    const files = (this.#compared = await fingerprintsOf(this.directory, names, [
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
    if (stampsOf(own).identity !== home) return false;
    // `cp -p` onto an existing file keeps its identity. While the server runs, that looks like a backup job that makes a hard link.
    const isTouched = (path: string): boolean => statSync(path).ctimeMs > stoppedAtMs;
    return (
      before.identity !== file.identity || (isTouched(join(this.directory, file.name)) && !isTouched(own))
    );
  }

  /** Creates a directory for replaced data. */
  newArchive(): string {
    const parent = join(this.volume, 'replaced');
    nodeVfs.makeDirectory(parent);
    const archive = mkdtempSync(join(parent, `${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}-`));
    nodeVfs.syncDirectory(parent);
    return archive;
  }

  /** Prepares another load. Returns the new path of the server's data. */
  archiveData(): string {
    const path = this.#moveData();
    const marks = (['unchanged', 'nosave'] as const).filter((mark) => this.has(mark));
    this.mark(
      'loading',
      JSON.stringify({ path: relative(this.volume, path), marks, record: this.record } satisfies EarlierData),
    );
    return path;
  }

  #moveData(): string {
    const path = join(this.newArchive(), basename(this.#data));
    renameSync(this.#data, path);
    // The mark of the next load must never apply to this data.
    for (const directory of [dirname(path), this.volume]) nodeVfs.syncDirectory(directory);
    return path;
  }

  /** Deletes what an incomplete load has left, and puts back the data that it was to replace. */
  discardLoad(): void {
    if (this.isLoaded) return;
    for (const path of [this.#data, join(this.volume, 'tmp')]) rmSync(path, { recursive: true, force: true });
    const text = this.has('loading') ? readFileSync(this.#path('loading'), 'utf8') : '';
    const earlier = text === '' ? null : (JSON.parse(text) as EarlierData);
    if (earlier === null || !existsSync(join(this.volume, earlier.path))) return;
    // The load can have recorded its files already, which would hide that they differ from this data.
    if (earlier.record !== undefined) this.updateRecord(earlier.record);
    this.unmark('loading');
    renameSync(join(this.volume, earlier.path), this.#data);
    nodeVfs.syncDirectory(this.volume);
    for (const mark of earlier.marks) this.mark(mark);
  }

  /** Runs a load with its temporary files in the volume, unless TMPDIR is set. A container may have no other space. */
  withTemporaryFiles<T>(work: () => Promise<T>): Promise<T> {
    return this.#inTurn(() => this.#withTemporaryFiles(work)) as Promise<T>;
  }

  /** A comparison of files can outlast the run that has begun it. */
  readonly #inTurn = oneAtATime((work: () => Promise<unknown>) => work());

  #withTemporaryFiles<T>(work: () => Promise<T>): Promise<T> {
    const { TMPDIR: before } = process.env;
    return this.#withDirectory('tmp', (path) => {
      process.env['TMPDIR'] ||= path;
      return work();
    }).finally(() => {
      if (before === undefined) delete process.env['TMPDIR'];
      else process.env['TMPDIR'] = before;
    });
  }

  /** Runs a save with an empty directory for its files. */
  withStaging<T>(work: (path: string) => Promise<T>): Promise<T> {
    return this.#withDirectory(STAGING, work);
  }

  /** Deletes what an interrupted save has left. */
  discardSave(): void {
    rmSync(join(this.volume, STAGING), { recursive: true, force: true });
  }

  async #withDirectory<T>(name: string, work: (path: string) => Promise<T>): Promise<T> {
    const path = join(this.volume, name);
    await rm(path, { recursive: true, force: true });
    mkdirSync(path, { mode: PRIVATE_DIRECTORY });
    try {
      return await work(path);
    } finally {
      await rm(path, { recursive: true, force: true });
    }
  }

  /** Returns null if the file is missing or is not JSON. */
  #read(name: string): unknown {
    try {
      return JSON.parse(readFileSync(this.#path(name), 'utf8'));
    } catch (error) {
      if (error instanceof SyntaxError || (error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw error;
    }
  }

  #path(name: string): string {
    return join(dirname(this.singleFile), name);
  }
}
