/**
 * A verdict records that a data directory cannot be trusted. It is a file named `distrusted-<directory id>.<kind>`.
 *
 * The name alone is the verdict, so a disk without free blocks can record it, and a torn write cannot undo it. The content
 * is the reason, as text. The directory id ends the verdict with a rebuild, even by a release that ignores these files.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { Vfs } from '../../../storage/wal/vfs.ts';

export const VERDICT_PREFIX = 'distrusted-';

/**
 * The most restrictive kind comes first.
 *
 * - `cloned`: this is a copy of a running server's directory, so it lacks what that server has promised since.
 * - `diverged`: the leader contradicts a committed entry, so this may be the only copy of acknowledged writes.
 * - `stale`: the server has lost entries that it acknowledged, and possibly its votes.
 * - `damaged`: the state can give wrong results, but the log and the votes are intact.
 */
const KINDS = ['cloned', 'diverged', 'stale', 'damaged'] as const;
export type VerdictKind = (typeof KINDS)[number];

/** Whether a verdict keeps its server from taking any part in replication. */
export const excludes = (kind: VerdictKind | undefined): boolean => kind !== undefined && kind !== 'damaged';

export interface Verdict {
  readonly kind: VerdictKind;
  readonly reason: string;
}

interface VerdictsParts {
  readonly vfs: Vfs;
  readonly directory: string;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** The verdicts on one data directory, at most one of each kind. */
export class Verdicts {
  readonly #parts: VerdictsParts;
  readonly #failures: FailureLog;
  readonly #directoryId: string;
  readonly #known = new Map<VerdictKind, Verdict>();
  readonly #unsaved = new Set<Verdict>();

  constructor(parts: VerdictsParts, directoryId: string) {
    this.#parts = parts;
    this.#failures = FailureLog.of(parts.logger, parts.clock);
    this.#directoryId = directoryId;
    for (const kind of KINDS) {
      const path = this.pathOf(kind);
      if (!parts.vfs.exists(path)) continue;
      let text = '';
      failureOf(() => (text = new TextDecoder().decode(parts.vfs.readFile(path))));
      const reason = text.replaceAll('\0', '').trim() || `an earlier run marked its data as ${kind}`;
      this.#known.set(kind, { kind, reason });
    }
  }

  /** The most restrictive verdict comes first. */
  get all(): Verdict[] {
    return KINDS.flatMap((kind) => this.#known.get(kind) ?? []);
  }

  /** The most restrictive verdict, if it excludes the server. */
  get exclusion(): Verdict | undefined {
    return this.all.find(({ kind }) => excludes(kind));
  }

  get(kind: VerdictKind): Verdict | undefined {
    return this.#known.get(kind);
  }

  pathOf(kind: VerdictKind): string {
    return `${this.#parts.directory}/${VERDICT_PREFIX}${this.#directoryId}.${kind}`;
  }

  /** Blocks until the verdict is durable. If the disk refuses it, it still holds in this process, and `retry` saves it later. */
  record(verdict: Verdict): void {
    if (this.#known.has(verdict.kind)) return;
    this.#known.set(verdict.kind, verdict);
    const failure = failureOf(() => this.#save(verdict));
    if (failure === null) return;
    this.#unsaved.add(verdict);
    const message = `cannot create ${this.pathOf(verdict.kind)}, so a restart would trust this data again: ${failure.message}`;
    this.#failures.failed('verdict-file', message);
  }

  retry(): void {
    for (const verdict of this.#unsaved)
      if (failureOf(() => this.#save(verdict)) === null) this.#unsaved.delete(verdict);
    if (this.#unsaved.size === 0) this.#failures.succeeded('verdict-file');
  }

  /** Disregards a stored verdict until the next start. */
  ignore(kind: VerdictKind): void {
    this.#known.delete(kind);
  }

  /** Durably removes a stored verdict, if there is one. */
  remove(kind: VerdictKind): void {
    const { vfs, directory } = this.#parts;
    if (!this.#known.delete(kind)) return;
    vfs.remove(this.pathOf(kind));
    vfs.syncDirectory(directory);
  }

  #save({ kind, reason }: Verdict): void {
    const { vfs, directory } = this.#parts;
    const file = vfs.open(this.pathOf(kind), true);
    try {
      vfs.syncDirectory(directory);
      failureOf(() => {
        file.writeSync([new TextEncoder().encode(`${reason}\n`)], 0);
        file.syncSync();
      });
    } finally {
      file.close();
    }
  }
}

/** Returns the error of a failed file operation, or null. Other exceptions propagate. */
function failureOf(operation: () => unknown): Error | null {
  try {
    operation();
    return null;
  } catch (error) {
    if (error instanceof Error && 'code' in error) return error;
    throw error;
  }
}
