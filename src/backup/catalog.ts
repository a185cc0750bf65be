/** The names of single backups in a directory. They carry all that retention needs, because it has no key to decrypt the files. */
import type { StoredObject } from './storage/storage.ts';

const NAME = /^kvraft-(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z(?:\.empty)?\.kvb(?:\.age)?$/;
const CLAIM = /^\.kvraft-(\w+)-(\d+)-v(\d+)-(\d+)\.claim$/;

/** A hidden object that says whose backup has a generated name. */
export interface Claim {
  readonly clusterId: string;
  /** The time in that name. */
  readonly takenAtMs: number;
  readonly version: number;
  /** The time of the state, on the cluster's clock. */
  readonly timeMs: number;
}

export const claimName = ({ clusterId, takenAtMs, version, timeMs }: Claim): string =>
  `.kvraft-${clusterId}-${takenAtMs}-v${version}-${timeMs}.claim`;

export function parseClaim(name: string): Claim | null {
  const [, clusterId, ...numbers] = CLAIM.exec(name) ?? [];
  const [takenAtMs = 0, version = 0, timeMs = 0] = numbers.map(Number);
  return clusterId === undefined ? null : { clusterId, takenAtMs, version, timeMs };
}

export interface ListedBackup {
  readonly name: string;
  readonly bytes: number;
  /** The time in a generated name, or else the modification time. */
  readonly takenAtMs: number;
  /** Whether `backupName` generated the name. */
  readonly isGenerated: boolean;
  /** Whether the name says that the cluster had no keys. */
  readonly isEmpty: boolean;
  /** None if it was written before version 0.5.0, and several if two clusters have raced for the name. */
  readonly claims: readonly Claim[];
}

/** The ID of a backup's cluster, or null if that is not certain. */
export const ownerOf = ({ claims }: ListedBackup): string | null =>
  new Set(claims.map(({ clusterId }) => clusterId)).size === 1 ? (claims[0] as Claim).clusterId : null;

/** Generates a name that sorts by start time. */
export function backupName(atMs: number, { isEmpty = false, isEncrypted = false } = {}): string {
  const time = new Date(atMs).toISOString().slice(0, 19).replaceAll(':', '-');
  return `kvraft-${time}Z${isEmpty ? '.empty' : ''}.kvb${isEncrypted ? '.age' : ''}`;
}

/** Returns the start time in a generated name, or null for any other name. */
export function timeOf(name: string): number | null {
  const [, day, hours, minutes, seconds] = NAME.exec(name) ?? [];
  const atMs = day === undefined ? NaN : Date.parse(`${day}T${hours}:${minutes}:${seconds}Z`);
  return Number.isNaN(atMs) ? null : atMs;
}

/** Returns null unless the object is named `*.kvb` or `*.kvb.age`. */
export function listedBackup({ name, bytes, modifiedAtMs }: StoredObject): ListedBackup | null {
  if (!/\.kvb(?:\.age)?$/.test(name)) return null;
  const atMs = timeOf(name);
  const isGenerated = atMs !== null;
  const isEmpty = isGenerated && name.includes('.empty.');
  return { name, bytes, takenAtMs: atMs ?? modifiedAtMs, isGenerated, isEmpty, claims: [] };
}
