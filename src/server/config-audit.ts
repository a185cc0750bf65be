import { resolve } from 'node:path';
import type { TopFields } from './config-fields.ts';

/** The settings of the audit log, which records actions of clients and operators. */
export interface AuditConfig {
  /** The absolute path of the audit log. */
  readonly file: string;
  /** The path as written in the configuration. */
  readonly fileAsNamed: string;
  /** The key prefixes for which every read, or every write, is recorded. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
}

const PREFIXES_MAX = 100;

/** Returns null if no audit log is configured. Relative paths are resolved against `directory`. */
export function parseAudit(top: TopFields, directory: string): AuditConfig | null {
  const fields = top.object('auditLog', ['file']);
  if (fields === null) return null;
  const file = fields.path('file', '');
  if (file === '') throw fields.fault('file', 'required setting is missing: give the path of the audit log');
  // Keys are bytes, one per character.
  const prefixes = (name: string): string[] =>
    fields.texts(name, PREFIXES_MAX).map((prefix) => Buffer.from(prefix).toString('latin1'));
  const audit = {
    file: resolve(directory, file),
    fileAsNamed: file,
    reads: prefixes('reads'),
    writes: prefixes('writes'),
  };
  fields.done();
  return audit;
}
