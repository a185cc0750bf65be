/** An action that a client performed or was denied. Values are never logged. */
export interface AuditEntry {
  readonly atMs: number;
  /** Empty if the client is not authenticated. */
  readonly user: string;
  /** The client's address, or empty if it has none. */
  readonly from: string;
  readonly protocol: string;
  readonly action: string;
  /** The key, user or server that the action applies to. Empty means everything. */
  readonly target: string;
  readonly allowed: boolean;
  /** What a change of a user, role, token or quota grants, the part of a transaction, or the id of a rejected token. It contains no secrets. */
  readonly details?: object;
}

/** The audit log. Its methods never block or throw. */
export interface Audit {
  record(entry: AuditEntry): void;
  /** True if reads or writes of this key are audited. A null key stands for an operation on many keys. */
  concerns(right: 'read' | 'write', key: string | null): boolean;
}
