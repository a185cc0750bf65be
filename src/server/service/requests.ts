/** The requests that protocols pass to the service, and their results. */
import type { KvraftError } from '../../common/errors.ts';
import type { KeyRange, PermissionLevel } from '../../api/access-change.ts';
import type { Fence, Op } from '../../api/ops.ts';
import type { CollectionType } from '../../state/format/records.ts';
import type { RedisRequest } from '../../api/redis/request.ts';
import type { OpResult } from '../../api/replies.ts';

export type WriteOp = Op;

export interface WriteResult extends OpResult {
  /** For a `visit`: the key as the batch left it, even if it has expired. Absent if the key does not exist. */
  readonly record?: ReadRecord | undefined;
}

/** One result for each operation, at log time `stampMs`; or an error, which says whether the writes may have been applied. */
export type WriteOutcome =
  | {
      readonly ok: true;
      readonly results: readonly WriteResult[];
      /** The operations that the policy or a nearly full disk refused, by index. They were not applied. */
      readonly refusals?: ReadonlyMap<number, KvraftError>;
      readonly stampMs: number;
    }
  | { readonly ok: false; readonly error: KvraftError };

/**
 * Conditions that apply to all operations of a write. If present, the access policy admits or refuses the operations
 * together.
 */
export interface WriteTerms {
  /** All operations are applied, or none. They must be operations on keys. */
  readonly isAtomic?: boolean;
  /** Nothing is applied unless this lock is held under this token. */
  readonly fence?: Fence | undefined;
  /** The server writes on behalf of the principal, such as the token of a login. The write is audited, but needs no permission. */
  readonly isGranted?: true;
}

export interface ReadRecord {
  /** If present, the value only describes a Redis collection of this type. */
  readonly collection?: CollectionType;
  /** Belongs to the store: valid until the end of the turn, and read-only. */
  readonly value: Uint8Array;
  readonly version: number;
  readonly flags: number;
  /** The log time at which the key or its lease expires; 0 if it does not expire. */
  readonly expiresAtMs: number;
  /** Bits of `mark`. */
  readonly marks?: number;
}

/** How a request for keys or a range is checked and recorded. */
export interface AccessOptions {
  /** The permission that is required. The default is `read`. */
  readonly right?: 'read' | 'write';
  /** The action in the audit log. The default is `get` for a key and `range` for a range. */
  readonly action?: string;
  /**
   * The access is a step of a request that is counted and audited elsewhere, such as a later page of a scan. Permissions are checked
   * and a denial is audited.
   */
  readonly isStep?: boolean;
  /** Present if a Redis command makes the request, so that ACL rules apply as in Redis. `patterns` are those of PSUBSCRIBE. */
  readonly redis?: { readonly patterns?: readonly string[] };
}

export interface RangeOptions extends AccessOptions {
  /** Leave out the keys that the principal cannot read, instead of denying the request. `right` is then required on any one key. */
  readonly isPartial?: boolean;
}

/** A request, as far as the policy is concerned. */
export type AccessRequest =
  | {
      readonly type: 'write';
      readonly ops: readonly Op[];
      readonly terms?: WriteTerms | undefined;
      readonly isStep?: boolean;
    }
  | ({ readonly type: 'keys'; readonly keys: readonly string[] } & AccessOptions)
  | ({ readonly type: 'range'; readonly range: KeyRange } & RangeOptions)
  /** A read-only Redis request. */
  | { readonly type: 'redis'; readonly request: RedisRequest }
  /** Is always audited, and requires an administrator. For `backup` and `backup-taken`, the backup permission is enough, and for a Redis `command`, a role that allows it. */
  | {
      readonly type: 'admin';
      readonly action: string;
      readonly command?: string;
      readonly target?: string;
      readonly isStep?: boolean;
    }
  /** Requires authentication, and `right` on at least one key. `key` is the requested key, which a denial names. */
  | {
      readonly type: 'any';
      readonly right?: PermissionLevel | undefined;
      readonly key?: string | undefined;
      readonly usesLog?: true;
    };

export const AUTHENTICATED: AccessRequest = { type: 'any' };
