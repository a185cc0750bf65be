/** The snapshots of a server that has taken the place of a Redis, as its commands see them. `operations/redis-server/` writes them. */
import type { RdbFormat } from '../../service/kv-service.ts';

/** A save is due once both have been reached since the last one. */
export interface SaveRule {
  readonly seconds: number;
  readonly changes: number;
}

export interface WriteBackRequest extends RdbFormat {
  /** Writes an append-only file even if the server runs without one. */
  readonly isAppendOnly: boolean;
  /** The values of `--use-data`. */
  readonly choices: readonly string[];
}

export interface SavedFiles {
  readonly summary: string;
  readonly warnings: readonly string[];
}

/** `default` saves only if there are rules. */
export type SaveAtStop = 'default' | 'save' | 'nosave';

export interface Snapshots {
  rules: readonly SaveRule[];
  /** Whether each save also writes the append-only file. Turning it on starts a rewrite. */
  isAppendOnly: boolean;
  /** The files, for CONFIG GET. */
  readonly parameters: Readonly<Record<string, string | number>>;
  /** The fields of INFO. */
  readonly info: Readonly<Record<string, string | number>>;
  /** The Unix time of the last successful save, or else of the start. */
  readonly lastSaveS: number;
  /** True until the server has loaded Redis's files. */
  readonly isLoading: boolean;
  /** True while a BGSAVE runs. A save by rule does not count, because it gives way to a requested one. */
  readonly isBusy: boolean;
  /** Resolves with the reason for a failure, or an empty string. */
  save(command: 'save' | 'bgsave'): Promise<string>;
  /** Starts a save that includes the append-only file. Returns false if one has already been requested. */
  rewrite(): boolean;
  /** Returns false if no save runs in the background. */
  cancel(): boolean;
  /** Rejects with a `KvraftError`. */
  writeBack(request: WriteBackRequest): Promise<SavedFiles>;
  /** Disconnects all clients but this one, saves, and stops the process. Resolves with false if a failed save prevents that. */
  shutDown(clientId: number, mode: SaveAtStop, isForced: boolean): Promise<boolean>;
}

/** Parses pairs of numbers, or a single empty word. Returns null if they are invalid. */
export function parseSaveRules(words: readonly string[]): SaveRule[] | null {
  if (words.length === 1 && words[0] === '') return [];
  const numbers = words.map((word) => (/^\+?\d+$/.test(word) ? Number(word) : NaN));
  const rules = numbers.flatMap((seconds, at) =>
    at % 2 === 0 ? { seconds, changes: numbers[at + 1] ?? NaN } : [],
  );
  return rules.every(({ seconds, changes }) => seconds >= 1 && changes >= 0) ? rules : null;
}

export const formatSaveRules = (rules: readonly SaveRule[]): string =>
  rules.map(({ seconds, changes }) => `${seconds} ${changes}`).join(' ');
