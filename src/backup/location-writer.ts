/** What a command does before it adds backups to a directory: it records whose they are, and never drops their encryption unasked. */
import { randomInt } from 'node:crypto';
import { hasCode, KvraftError } from '../common/errors.ts';
import { backupName, claimName, type Claim } from './catalog.ts';
import type { Encrypt } from './encryption.ts';
import { readInventory, type Inventory } from './inventory.ts';
import { recordName, type Descent, type Lineage } from './lineage.ts';
import { writeRecord, type Chunks, type Storage } from './storage/storage.ts';

export interface Encryption {
  readonly encrypt: Encrypt | null;
  /** Whether the user has asked for backups without encryption. */
  readonly allowsPlaintext: boolean;
}

/** No retry can help, so it ends a command that otherwise keeps running. */
export class EncryptionDropped extends KvraftError {
  constructor(evidence: string) {
    super(
      'INVALID_ARGUMENT',
      `${evidence}, but no recipient is set: use --recipient or KVRAFT_BACKUP_RECIPIENTS, or add --unencrypted to write plaintext`,
    );
  }
}

export class LocationWriter {
  readonly storage: Storage;
  readonly encrypt: Encrypt | null;
  #isEncryptionChecked: boolean;

  constructor(storage: Storage, { encrypt, allowsPlaintext }: Encryption) {
    this.storage = storage;
    this.encrypt = encrypt;
    this.#isEncryptionChecked = encrypt !== null || allowsPlaintext;
  }

  /** Lists the location. The first call throws `EncryptionDropped` if this cluster's backups, or else the newest, are encrypted. */
  async read(clusterId: string): Promise<Inventory> {
    const inventory = await readInventory(this.storage);
    if (!this.#isEncryptionChecked && isEncrypted(inventory, clusterId))
      throw new EncryptionDropped(`the backups in ${this.storage.prefix || '.'} are encrypted`);
    this.#isEncryptionChecked = true;
    return inventory;
  }

  async record(descent: Descent, lineage: Lineage): Promise<void> {
    for (const record of lineage.missingRecords(descent)) await writeRecord(this.storage, recordName(record));
  }

  /** Stores a single backup under a generated name that no other cluster has used, and returns that name. */
  async add(
    chunks: Chunks,
    descent: Descent,
    backup: Omit<Claim, 'clusterId'> & { readonly isEmpty: boolean },
  ): Promise<string> {
    const { clusterId } = descent;
    const inventory = await this.read(clusterId).catch((error: unknown) => {
      // Credentials that can only write are enough for a single backup.
      if (hasCode(error, 'PERMISSION_DENIED')) return null;
      throw error;
    });
    if (inventory !== null) await this.record(descent, inventory.lineage);
    const takenAtMs = await this.#claim({ ...backup, clusterId }, inventory);
    const name = backupName(takenAtMs, { isEmpty: backup.isEmpty, isEncrypted: this.encrypt !== null });
    await this.storage.write(name, this.encrypt?.(chunks) ?? chunks);
    return name;
  }

  /** Claims a second that no other cluster has. Of two that claim one at the same time, at least one sees the other, and yields. */
  async #claim(wanted: Claim, first: Inventory | null): Promise<number> {
    let inventory = first;
    for (
      let takenAtMs = wanted.takenAtMs - (wanted.takenAtMs % 1_000);
      ;
      takenAtMs += 1_000 * randomInt(1, 4)
    ) {
      const isTaken = (claim: Claim): boolean =>
        claim.takenAtMs === takenAtMs && claim.clusterId !== wanted.clusterId;
      if (inventory?.claims.some(isTaken) === true) continue;
      const name = claimName({ ...wanted, takenAtMs });
      await writeRecord(this.storage, name);
      inventory &&= await readInventory(this.storage);
      if (inventory?.claims.some(isTaken) !== true) return takenAtMs;
      await this.storage.remove(name);
    }
  }
}

/** A cluster that is new to the location may be about to replace the one that has used it. */
function isEncrypted({ lineage, backups }: Inventory, clusterId: string): boolean {
  const own = lineage.cluster(clusterId);
  if (own !== undefined) return own.last.isEncrypted;
  const { last } = lineage.clusters.at(-1) ?? {};
  const backup = backups.findLast(({ isGenerated }) => isGenerated);
  if (backup === undefined || (last !== undefined && last.timeMs > backup.takenAtMs))
    return last?.isEncrypted ?? false;
  return backup.name.endsWith('.age');
}
