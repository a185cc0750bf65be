/** What somebody did, or was not allowed to do. Values of keys are never told. */
export interface AuditEntry {
  readonly atMs: number;
  /** Empty: nobody knows. */
  readonly user: string;
  /** The address of the client; empty where there is none. */
  readonly from: string;
  readonly protocol: string;
  readonly action: string;
  /** A key, a user, a server, …; empty: everything. */
  readonly target: string;
  readonly allowed: boolean;
  /** What a change of a user, role, token or quota grants. It contains no secrets. */
  readonly details?: object;
}

/** Writes down who did what. None of these waits for anything, or fails. */
export interface Audit {
  record(entry: AuditEntry): void;
  /** Whether reading, or writing, this key is to be written down; null: all keys at once. */
  concerns(right: 'read' | 'write', key: string | null): boolean;
}
