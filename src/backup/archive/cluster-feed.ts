import { hostname } from 'node:os';
import type { BackupNote } from '../../api/backup-notes.ts';
import { parseReply, type RpcLogPage, type RpcSnapshot } from '../../api/rpc/rpc-replies.ts';
import { isLoopback } from '../../base/loopback.ts';
import { isInImage, ownAddressTowards } from '../../base/own-host.ts';
import { BackupReader } from '../../client/backup-reader.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { KvraftError } from '../../common/errors.ts';
import type { EntryId } from '../../replication/replica/log/log-export.ts';
import type { ArchiveProgress } from '../../state/commands.ts';
import { descentOf, sendNote } from '../cluster-notes.ts';
import type { Descent } from '../lineage.ts';
import { ask, promised } from '../promised.ts';
import { atSomeServer, preferredServers, STEP_MS_MAX, type Connector } from '../servers.ts';
import type { Chunks } from '../storage/storage.ts';

const REQUEST_MS_MAX = 15_000;

/** A connection to the cluster that a continuous backup reads. */
export interface Feed extends AsyncDisposable {
  readonly clusterId: string;
  /** Reads the committed entries after this one, or with null, only the end of the log. Throws `COMPACTED` if no server has them. */
  readLog(after: EntryId | null): Promise<RpcLogPage>;
  /** Passes a current snapshot to `store`, which is called again if its server fails. */
  readSnapshot<T>(store: (snapshot: RpcSnapshot, chunks: Chunks) => Promise<T>): Promise<T>;
  report(progress: ArchiveProgress): Promise<void>;
  note(note: BackupNote): Promise<void>;
  descent(nowMs: number): Promise<Descent>;
  /** The address of this machine in the cluster's network, or null if the whole cluster runs on it, or if it is a container without SSH. */
  ownHost(): Promise<string | null>;
}

export class ClusterFeed implements Feed {
  readonly clusterId: string;
  readonly #context: Parameters<typeof atSomeServer>[2];

  constructor(client: Client, connector: Connector, signal: AbortSignal) {
    this.clusterId = client.clusterId;
    this.#context = { client, connector, signal, target: { canRestart: true } };
  }

  async readLog(after: EntryId | null): Promise<RpcLogPage> {
    const { client, signal } = this.#context;
    if (this.clusterId === '')
      throw new KvraftError('NOT_LEADER', 'the cluster has not elected its first leader');
    const readAt = (server: Client): Promise<RpcLogPage> =>
      ask(server, signal, { type: 'backup-log', after }, parseReply.logPage, REQUEST_MS_MAX);
    try {
      return await readAt(client);
    } catch (error) {
      if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
      // A server that has installed a snapshot has a shorter log than the others.
      return atSomeServer((await client.status({ signal })).servers, readAt, this.#context);
    }
  }

  async readSnapshot<T>(store: (snapshot: RpcSnapshot, chunks: Chunks) => Promise<T>): Promise<T> {
    const { client, signal } = this.#context;
    const readAt = async (server: Client): Promise<T> => {
      const { core, clock } = KvClient.partsOf(server);
      const reader = new BackupReader(core, clock, STEP_MS_MAX);
      const next = (): Promise<Uint8Array | null> => promised(signal, (done) => reader.next(done));
      async function* chunks(): Chunks {
        for (let chunk = await next(); chunk !== null; chunk = await next()) yield chunk;
      }
      try {
        return await store(await promised(signal, (done) => reader.openSnapshot(done)), chunks());
      } finally {
        reader.close();
      }
    };
    return atSomeServer(await preferredServers(client, signal), readAt, this.#context);
  }

  report(progress: ArchiveProgress): Promise<void> {
    const { client, signal } = this.#context;
    return ask(client, signal, { type: 'backup-progress', ...progress }, parseReply.done, REQUEST_MS_MAX);
  }

  note(note: BackupNote): Promise<void> {
    return sendNote(this.#context.client, this.#context.signal, note);
  }

  descent(nowMs: number): Promise<Descent> {
    return descentOf(this.#context.client, this.#context.signal, nowMs);
  }

  async ownHost(): Promise<string | null> {
    const [member] = KvClient.partsOf(this.#context.client).core.servers.members;
    if (member === undefined || isLoopback(member.host) || isInImage()) return null;
    const address = await ownAddressTowards(member.host, member.port).catch(hostname);
    // Debian resolves a machine's own name to a loopback address.
    return isLoopback(address) ? member.host : address;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#context.client.close();
  }
}
