import type { TextDialect } from '#dist/server/protocols/text/wire/text-dialects.js';
import { TextReplies } from '#dist/server/protocols/text/wire/text-replies.js';
import type { TextRequest } from '#dist/server/protocols/text/wire/text-requests.js';
import type { Fault } from './faults.ts';

export type ModelRequest = Exclude<TextRequest, { readonly kind: 'error' | 'auth' }>;

/** A write in the model cluster's log. */
export interface LogEntry {
  readonly request: ModelRequest;
  /** True if the write applies regardless of the key's current version. */
  readonly isForced: boolean;
  /** The time of the first execution, which determines expiry. */
  readonly nowMs: number;
}

interface ModelRecord {
  readonly value: Uint8Array;
  readonly version: number;
  readonly exptimeS: number;
  readonly expiresAtMs: number;
}

/** A server's copy of the state. */
export class ModelStore {
  readonly #fault: Fault | null;
  readonly #records = new Map<string, ModelRecord>();
  #version = 0;

  constructor(fault: Fault | null) {
    this.#fault = fault;
  }

  forgetVersion(): void {
    this.#version = 0;
  }

  /** Whether the conditional write would succeed now. */
  permits(request: ModelRequest, { setWhen }: TextDialect): boolean {
    const current = this.#find(request.key, performance.now());
    if (request.kind === 'cas') return current?.version === request.version;
    return request.kind === 'set' && setWhen === 'absent' && current === undefined;
  }

  /** Returns the reply to a read. */
  answer(request: ModelRequest, dialect: TextDialect): Buffer {
    const nowMs = performance.now();
    const record = this.#find(request.key, nowMs);
    const replies = new TextReplies();
    if (record === undefined) replies.line(dialect.notFound);
    else if (request.kind === 'get') replies.value(record.value);
    else replies.valueWithMeta(record.version, this.#secondsLeft(record, nowMs), record.value);
    return Buffer.from(replies.take());
  }

  /** Executes a write and returns its reply. */
  apply({ request, isForced, nowMs }: LogEntry, dialect: TextDialect): Buffer {
    const replies = new TextReplies();
    const fault = this.#fault;
    const { key } = request;
    const current = this.#find(key, nowMs);
    if (request.kind === 'delete') {
      this.#records.delete(key);
      if (current === undefined && fault !== 'reports deleting a missing key') replies.line(dialect.notFound);
      else {
        this.#version++;
        replies.deleted();
      }
    } else if (request.kind === 'cas' && current === undefined && fault !== 'creates a key on cas') {
      replies.line(dialect.notFound);
    } else if (
      request.kind === 'cas' &&
      current?.version !== request.version &&
      !isForced &&
      fault !== 'ignores versions' &&
      fault !== 'creates a key on cas'
    ) {
      replies.line(dialect.versionMismatch);
    } else if (
      request.kind === 'set' &&
      dialect.setWhen === 'absent' &&
      current !== undefined &&
      !isForced &&
      fault !== 'overwrites on a create-only set'
    ) {
      replies.line(dialect.versionMismatch);
    } else if (request.kind === 'set' || request.kind === 'cas') {
      const { exptimeS } = request;
      const version = this.#nextVersion(current);
      const expiresAtMs = exptimeS === 0 || fault === 'never expires' ? Infinity : nowMs + exptimeS * 1_000;
      this.#records.set(key, { value: this.#kept(request.value), version, exptimeS, expiresAtMs });
      replies.ok(version);
    }
    return Buffer.from(replies.take());
  }

  #find(key: string, nowMs: number): ModelRecord | undefined {
    const record = this.#records.get(key);
    return record !== undefined && record.expiresAtMs > nowMs ? record : undefined;
  }

  #nextVersion(current: ModelRecord | undefined): number {
    if (this.#fault === 'counts versions per key') return (current?.version ?? 0) + 1;
    return ++this.#version;
  }

  #secondsLeft({ exptimeS, expiresAtMs }: ModelRecord, nowMs: number): number {
    if (exptimeS === 0) return 0;
    return this.#fault === 'reports the original TTL'
      ? exptimeS
      : Math.max(1, Math.ceil((expiresAtMs - nowMs) / 1_000));
  }

  #kept(value: Uint8Array): Uint8Array {
    const bytes = Buffer.from(value);
    switch (this.#fault) {
      case 'mangles binary values':
        return Buffer.from(bytes.toString('utf8'), 'utf8');
      case 'ends values at a line end': {
        const end = bytes.indexOf('\r\n');
        return end === -1 ? bytes : bytes.subarray(0, end);
      }
      case 'truncates large values':
        return bytes.subarray(0, 65_535);
      default:
        return bytes;
    }
  }
}
