import { createHash } from 'node:crypto';
import { KvraftError } from '../../../common/errors.ts';
import type { KeyRange } from '../../../api/access-change.ts';
import type { Permissions } from '../../../state/access/permissions.ts';
import { denied, unauthenticated, type Principal } from '../access/principal.ts';

const UNSET = 0;
export const ALL_KEYS = 1;
const NO_KEYS = 2;
/** The base of the scope numbers for partly readable ranges, to which a hash of the readable parts is added. */
const SOME_KEYS = 3;

/**
 * The part of a watch's ranges that its user is allowed to read. It must not change while the watch lasts: a client that missed the
 * changes of a key, and later gains access to it, would take stale data for current.
 */
export class ReadScope {
  /** Identifies the scope on every server. A client sends it when it resumes. */
  number: number;
  readonly #principal: Principal;
  readonly #ranges: readonly KeyRange[];
  /** The permissions at the last successful check. */
  #permissions: Permissions | null | undefined = undefined;

  /** Without `number`, the first successful check sets the scope. */
  constructor(principal: Principal, ranges: readonly KeyRange[], number = UNSET) {
    this.#principal = principal;
    this.#ranges = ranges;
    this.number = number;
  }

  get isWhole(): boolean {
    return this.number === ALL_KEYS;
  }

  get allowsAny(): boolean {
    return numberOf(this.#principal.enforcedPermissions, this.#ranges) !== NO_KEYS;
  }

  /** Whether setting the scope needs a read barrier, because a lagging server may have outdated permissions. */
  get needsBarrier(): boolean {
    return this.number === UNSET && this.#principal.enforcedPermissions !== null;
  }

  /** Checks the current permissions against the scope. Returns null if the watch can continue. */
  refusal(): KvraftError | null {
    const { isAuthenticated, enforcedPermissions: permissions, user } = this.#principal;
    if (!isAuthenticated) return unauthenticated('the credentials of this watch are no longer valid');
    if (permissions === this.#permissions) return null;
    const number = numberOf(permissions, this.#ranges);
    if (number !== NO_KEYS && (this.number === UNSET || this.number === number)) {
      this.number = number;
      this.#permissions = permissions;
      return null;
    }
    const keys = `keys with the prefix ${this.#ranges.map(({ start }) => JSON.stringify(start)).join(' or ')}`;
    if (number === NO_KEYS) return denied(user, `read ${keys}`);
    if (this.isWhole) return denied(user, `read all ${keys} any more`);
    return new KvraftError(
      'COMPACTED',
      `the permissions on ${keys} have changed: read the keys again, and watch from there`,
    );
  }

  /** True if the key is readable, as of the last successful check. */
  has(key: string): boolean {
    return this.isWhole || this.#permissions?.may('read', key) !== false;
  }
}

function numberOf(permissions: Permissions | null, ranges: readonly KeyRange[]): number {
  if (permissions === null || ranges.every(({ start, end }) => permissions.mayRange('read', start, end)))
    return ALL_KEYS;
  if (ranges.every((range) => permissions.partsOf('read', range).length === 0)) return NO_KEYS;
  return SOME_KEYS + createHash('sha256').update(permissions.scopeOf(ranges)).digest().readUIntBE(0, 6);
}
