import { createHash, randomBytes } from 'node:crypto';
import { KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import { oneAtATime } from '../../../../base/one-at-a-time.ts';
import { compress, sealOf } from '../../../../state/backup/format.ts';
import { BackupWriter } from '../../../../state/backup/writer.ts';
import type { Receiver, Stream } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import type { ValueOf } from '../wire/message.ts';
import type { SnapshotResponse } from '../wire/messages/maintenance.ts';
import type { StateBackup } from '../../../service/kv-service.ts';

const RECORD_MS_MAX = 5_000;

/** All snapshots together use one thread of the libuv pool, which also syncs the log. */
const compressSerially = oneAtATime(compress);

/**
 * Streams a backup in the format of `kvraft backup` to a client that requests a snapshot, as fast as the client reads.
 */
export class SnapshotStream implements Receiver<unknown> {
  readonly #backend: EtcdBackend;
  readonly #stream: Stream<ValueOf<typeof SnapshotResponse>>;
  readonly #hash = createHash('sha256');
  #bytes = 0;
  #hasBegun = false;
  #isOver = false;
  #proceed: () => void = () => undefined;

  constructor(backend: EtcdBackend, stream: Stream<ValueOf<typeof SnapshotResponse>>) {
    this.#backend = backend;
    this.#stream = stream;
  }

  received(): void {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    const { clock, service } = this.#backend;
    // Allow time for the in-memory state to be written to disk first.
    const deadlineMs = clock.monotonicMs() + limits.pinMsMax;
    const { principal } = this.#stream;
    service.backups.open(
      principal,
      false,
      deadlineMs,
      (backup) => void this.#send(backup).catch((error: unknown) => principal.guard.fail(error)),
    );
  }

  ended(): void {
    // The client half-closes after its only request, and the response continues.
  }

  abandoned(): void {
    this.#isOver = true;
    this.#proceed();
  }

  onCapacity(): void {
    this.#proceed();
  }

  async #send(backup: StateBackup | KvraftError): Promise<void> {
    if (backup instanceof KvraftError) return this.#stream.fail(backup);
    const { clock, cluster, service } = this.#backend;
    try {
      const { version, logTimeMs, wallTimeMs } = backup.facts;
      const takenAtMs = Math.floor(clock.wallMs());
      const writer = new BackupWriter((bytes) => this.#write(bytes), compressSerially);
      await writer.begin({
        id: randomBytes(16).toString('hex'),
        clusterId: cluster.clusterId(),
        // oxlint-disable-next-line no-restricted-globals -- the clock has said the time
        takenAt: new Date(takenAtMs).toISOString(),
        ...{ version, logTimeMs, wallTimeMs, program: cluster.program },
      });
      for (;;) {
        const refusal = service.check(this.#stream.principal, {
          type: 'admin',
          action: 'backup',
          isStep: true,
        });
        if (refusal !== null) throw refusal;
        const block = this.#isOver ? null : backup.next(limits.snapshotChunkBytes);
        if (block === null) break;
        await writer.add(block);
      }
      await writer.finish();
      await this.#give(sealOf(this.#bytes, this.#hash));
      if (!this.#isOver) await this.#record(takenAtMs);
      if (!this.#isOver) this.#stream.end();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#stream.fail(error);
    } finally {
      backup.close();
    }
  }

  /** Records the time of the last backup, as `kvraft backup` does. The snapshot is valid even if this fails. */
  #record(takenAtMs: number): Promise<unknown> {
    const { clock, service } = this.#backend;
    const deadlineMs = clock.monotonicMs() + RECORD_MS_MAX;
    return new Promise((resolve) =>
      service.submit(this.#stream.principal, { command: 'note-backup', takenAtMs }, deadlineMs, resolve),
    );
  }

  #write(bytes: Uint8Array): Promise<void> {
    this.#hash.update(bytes);
    this.#bytes += bytes.length;
    return this.#give(bytes);
  }

  /** Sends bytes, and resolves when the client has read enough for more to be sent. */
  #give(bytes: Uint8Array): Promise<void> {
    if (this.#isOver) return Promise.resolve();
    this.#stream.send({ blob: bytes });
    if (this.#stream.hasCapacity) return Promise.resolve();
    return new Promise((resolve) => (this.#proceed = resolve));
  }
}
