import { crc32 } from 'node:zlib';
import { KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import type { Scan } from '../../../service/kv-service.ts';
import type { Answers, Call } from '../calls.ts';
import { memberIdOf, revisionOf, serverIdOf, type EtcdBackend, type Header } from '../etcd-backend.ts';
import { refusal } from '../etcd-error.ts';
import { stateAt } from '../kv/transaction-results.ts';
import { alarmsOf, changeAlarm, describeAlarm, listAlarms } from './alarms.ts';
import { ifManager, read } from './calling.ts';
import { asyncMethod, changeMembers } from './cluster-answers.ts';
import { SnapshotStream } from './snapshot-stream.ts';

/** The etcd version that this API matches. Clients use it to detect features, and to refuse versions with known bugs. */
export const API_VERSION = '3.5.24';
/** etcd reports the version of a cluster and of its storage without the patch number. */
export const API_MINOR_VERSION = '3.5.0';

export function maintenanceAnswers(backend: EtcdBackend): Answers<'etcdserverpb.Maintenance'> {
  const { cluster, header } = backend;
  const { store } = backend.service;

  return {
    Alarm: asyncMethod(async (request, call) => {
      const alarms = await (request.action === 'GET' ? listAlarms : changeAlarm)(backend, request, call);
      return {
        header: header(),
        alarms: alarms.map(({ type, member }) => ({ memberID: member, alarm: type })),
      };
    }),

    Status: asyncMethod(async (_request, call) => {
      const status = await cluster.status(call);
      const { leaderId, bytesOnDisk, bytesInUse, refusal, diskFreeBytes } = status;
      const { etcdRequestBytesMax } = store.settings;
      return {
        header: header(),
        version: API_VERSION,
        dbSize: bytesOnDisk,
        dbSizeInUse: bytesInUse,
        leader: leaderId === null ? 0 : memberIdOf(leaderId),
        raftIndex: status.commitIndex,
        raftTerm: status.term,
        raftAppliedIndex: status.lastApplied,
        errors: [
          ...(leaderId === null ? ['etcdserver: no leader'] : []),
          ...(refusal === '' ? [] : [refusal]),
          ...alarmsOf(status).map(describeAlarm),
        ],
        isLearner: status.learners.includes(status.id),
        storageVersion: API_MINOR_VERSION,
        dbSizeQuota: store.spaceQuota ?? (diskFreeBytes === null ? 0 : bytesOnDisk + diskFreeBytes),
        downgradeInfo: { enabled: false },
        kvraft_request_bytes_max:
          etcdRequestBytesMax === limits.etcdRequestBytesMax ? 0 : etcdRequestBytesMax,
      };
    }),

    /** As in etcd, the local permissions decide: this changes no data, and must work when full disks have cost the quorum. */
    Defragment: asyncMethod(async (_request, call) => {
      await cluster.authorize('defragment', call);
      await cluster.defragment();
      return { header: header() };
    }),

    /**
     * The hash of the whole state, as `kvraft status` shows it. It is equal on servers that have applied the
     * same log entries.
     */
    Hash(_request, call) {
      ifManager(backend, 'hash', call, () =>
        call.answer({ header: header(), hash: Number.parseInt(store.stateHash().slice(0, 8), 16) }),
      );
    },

    HashKV({ revision }, call) {
      read(backend, call, (view) => {
        const scan = view.scanAll('hash');
        new HashRun(
          backend,
          scan,
          call,
          revision <= 0 ? store.version : stateAt(store, revision, [{ start: '', end: null }]),
        ).next();
      });
    },

    Snapshot(stream) {
      return new SnapshotStream(backend, stream);
    },

    MoveLeader: asyncMethod(async ({ targetID }, call) => {
      await cluster.authorize('transfer', call);
      const { places, learners } = await cluster.status(call);
      const server = serverIdOf(targetID);
      if (learners.includes(server) || !places.some(({ id, at }) => id === server && at !== null))
        throw refusal('badLeaderTransferee');
      await changeMembers(cluster, { kind: 'transfer', server }, call);
      return { header: header() };
    }),
  };
}

interface HashAnswer {
  readonly header?: Header;
  readonly hash: number;
  readonly compact_revision: number;
  readonly hash_revision: number;
}

/** The limits on keys and bytes read in one event-loop iteration. */
const PAGE = { limit: 1_000, bytesMax: 1024 * 1024 } as const;

/** Computes a hash of all keys at one version, which is the same on all servers. */
class HashRun {
  readonly #backend: EtcdBackend;
  readonly #scan: Scan;
  readonly #call: Call<HashAnswer>;
  readonly #version: number;
  readonly #header: Header;
  #hash = 0;
  #start = '';

  /** `version` is the version at which the keys are read. */
  constructor(backend: EtcdBackend, scan: Scan, call: Call<HashAnswer>, version: number) {
    this.#backend = backend;
    this.#scan = scan;
    this.#call = call;
    this.#version = version;
    this.#header = backend.header();
  }

  next(): void {
    const { service, clock } = this.#backend;
    try {
      const query = { start: this.#start, end: null, ...PAGE };
      // The history starts with the first change, so it cannot be asked for the empty store.
      const { entries, next } =
        this.#version === 0 ? { entries: [], next: null } : this.#scan.page(query, { at: this.#version });
      for (const { key, record } of entries) {
        const head = `${key.length} ${record.version} ${record.value.length} `;
        this.#hash = crc32(record.value, crc32(Buffer.from(head + key, 'latin1'), this.#hash));
      }
      if (next !== null) {
        this.#start = next;
        return clock.nextTurn(() => this.#call.principal.guard.run(() => this.next()));
      }
      const { oldest } = service.store.revisions;
      this.#call.answer({
        header: this.#header,
        hash: this.#hash,
        compact_revision: oldest === 0 ? -1 : revisionOf(oldest),
        hash_revision: revisionOf(this.#version),
      });
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#call.fail(error);
    }
  }
}
