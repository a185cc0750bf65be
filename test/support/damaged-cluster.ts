import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Client } from 'kvraft/client';
import { openClusterKeys } from '#dist/server/security/cluster-secret.js';
import { readConfig } from '#dist/server/config/config.js';
import type { IntegrityStatus } from '#dist/server/status/parts.js';
import { Authority } from './common/tls/authority.ts';
import { kvraftIn, type CommandResult } from './command.ts';
import { flipBit, offsetsOf } from './damage.ts';
import { PrimaryBackupCluster } from './primary-backup.ts';
import { ProcessCluster, until } from './processes.ts';
import { asAdmin, connectWithTls, enableAuthentication } from './secure-cluster.ts';

/** Values that can be found in LMDB's file, in a value file and in a history file. */
export const SMALL = '<small value>';
export const LARGE = '<large value>'.padEnd(20_000, '.');
export const OLD = '<old value>';

/** Server processes with TLS, users and known data, whose files a test damages. */
export class DamagedCluster {
  readonly servers: ProcessCluster;
  /** The version at which the key `small` had the value `OLD`. */
  oldVersion = 0;
  readonly #views: PrimaryBackupCluster | null;
  readonly #ca: string;

  private constructor(servers: ProcessCluster, views: PrimaryBackupCluster | null, ca: string) {
    this.servers = servers;
    this.#views = views;
    this.#ca = ca;
  }

  /** Writes the configuration without starting anything. */
  static async create(engine: string, more: object, size = 3): Promise<DamagedCluster> {
    const authority = await Authority.create(fs.mkdtempSync(join(tmpdir(), 'kvraft-test-')));
    const tls = await authority.issue('server', { hosts: ['127.0.0.1'] });
    const settings = { tls, electionTimeoutMs: 1_000, ...more };
    const views = engine === 'raft' ? null : await PrimaryBackupCluster.create(size, 1, undefined, settings);
    const servers = views?.servers ?? (await ProcessCluster.create(size, settings));
    Object.assign(servers, await openClusterKeys(readConfig(servers.configFile)));
    return new DamagedCluster(servers, views, tls.ca);
  }

  async start(): Promise<void> {
    await (this.#views ?? this.servers).startAll();
    await this.whole();
    await enableAuthentication((login) => this.connect(this.servers.ids, login));
    await using db = await this.connect();
    ({ version: this.oldVersion } = await db.put('small', OLD));
    await db.put('small', SMALL);
    await db.put('large', LARGE);
    // Later values push those above out of the write buffers, so that reads go to the files.
    await db.put('padding', Buffer.alloc(300_000));
  }

  connect(ids = this.servers.ids, login?: object): Promise<Client> {
    return connectWithTls(this.servers, ids, this.#ca, login);
  }

  command(...args: string[]): Promise<CommandResult> {
    return kvraftIn({ env: asAdmin }, ...args, '--config', this.servers.configFile);
  }

  path(id: number, ...names: string[]): string {
    return join(this.servers.folder, 'data', `server-${id}`, ...names);
  }

  stateOf(id: number): string {
    return this.path(
      id,
      'state',
      fs.readFileSync(this.path(id, 'state', 'CURRENT'), 'utf8').split('\n')[1] ?? '',
    );
  }

  /** Waits until a checkpoint has stored all changes. */
  async checkpointed(id: number): Promise<void> {
    await this.until(
      `server ${id} has checkpointed`,
      async () => (await this.servers.status(id))?.unflushedBytes === 0,
    );
  }

  /** Waits until a checkpoint has stored a value, and returns its file. */
  fileWith(id: number, value: string): Promise<string> {
    return this.until(`server ${id} has stored the value`, async () => {
      const files = join(this.stateOf(id), 'files');
      const others = fs.existsSync(files) ? fs.readdirSync(files).map((name) => join(files, name)) : [];
      const data = join(this.stateOf(id), 'data.mdb');
      const isSaved = offsetsOf(data, 'padding').length > 0;
      return isSaved && (value === SMALL ? [data] : others).find((path) => contains(path, value));
    });
  }

  async flipValue(id: number, value: string): Promise<void> {
    const path = await this.fileWith(id, value);
    for (const offset of offsetsOf(path, value)) flipBit(path, offset);
  }

  /** Waits until all servers are undamaged, full members. Returns the leader, a follower or the backup, and the third. */
  async whole(): Promise<[number, number, number]> {
    const { servers } = this;
    await this.#views?.inSync();
    return this.until('all servers are members', async () => {
      const all = await Promise.all(servers.ids.map((id) => servers.status(id)));
      const leader = all.find((status) => status !== null && status.leaderId === status.id);
      const isWhole = all.every(
        (status) =>
          status !== null &&
          status.leaderId === leader?.id &&
          status.lastApplied >= leader.commitIndex &&
          `${status.waiting}${status.upgrade}${status.integrity?.damage}` === '' &&
          status.learners.length === (this.#views === null ? 0 : 1),
      );
      if (!isWhole || leader == null) return null;
      return [...new Set([leader.id, ...leader.voters, ...servers.ids])] as [number, number, number];
    });
  }

  integrity(id: number, holds: (status: IntegrityStatus) => boolean): Promise<IntegrityStatus> {
    return this.until(`server ${id} satisfies ${String(holds)}`, async () => {
      const status = (await this.servers.status(id))?.integrity;
      return status !== undefined && holds(status) && status;
    });
  }

  /** Waits until a server has repaired this damage, and checks its data. Resets its limit of repairs. */
  async repaired(id: number, damage: RegExp): Promise<void> {
    await this.until(`server ${id} starts its repair`, async () =>
      fs.existsSync(this.path(id, 'repairs.json')),
    );
    await this.whole();
    const { lastRepair } = await this.integrity(id, () => true);
    assert.match(lastRepair?.damage ?? '', damage);
    fs.rmSync(this.path(id, 'repairs.json'));
    await using db = await this.connect([id]);
    await this.checkValues(db);
  }

  async checkValues(db: Client): Promise<void> {
    assert.equal((await db.get('small'))?.string(), SMALL);
    assert.equal((await db.get('large'))?.string(), LARGE);
    assert.equal((await db.get('small', { at: this.oldVersion }))?.string(), OLD);
  }

  /** Runs `work` while a client checks every reply. Only a read that meets the damage is allowed to fail. Returns the longest time between two writes. */
  async underLoad(db: Client, work: () => Promise<void>): Promise<number> {
    const progress = { isDone: false, slowestMs: 0 };
    const load = async (): Promise<void> => {
      for (let count = 0; !progress.isDone; count++) {
        const startMs = performance.now();
        await db.put('count', String(count));
        await this.checkValues(db).catch((error: unknown) =>
          assert.match(String(error), /^KvraftError.* damaged/),
        );
        await setTimeout(50);
        assert.equal((await db.get('count'))?.string(), String(count));
        progress.slowestMs = Math.max(progress.slowestMs, performance.now() - startMs);
      }
    };
    await Promise.all([load(), work().finally(() => (progress.isDone = true))]);
    return progress.slowestMs;
  }

  /** Like `until`, with the servers' logs in the error. */
  until<T>(what: string, probe: () => Promise<T | null | undefined | false>): Promise<T> {
    return until(what, probe).catch((error: unknown) => {
      const logs = [...this.servers.logs].map(([id, log]) => `server ${id}: …${log.slice(-1_500)}`);
      throw new Error([String(error), ...logs].join('\n'));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#views ?? this.servers)[Symbol.asyncDispose]();
    fs.rmSync(dirname(this.#ca), { recursive: true });
  }
}

/** A running server can remove a file right after it was listed. */
function contains(path: string, value: string): boolean {
  try {
    return offsetsOf(path, value).length > 0;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}
