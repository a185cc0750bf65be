/** Keys that stay until somebody deletes them, and what may become of their values: see `TokenLog`. */
export interface LastingKeys {
  readonly keys: readonly string[];
  /** What is wrong with a value that took the place of `before`; null: nothing. */
  checkAppend(key: string, before: string, value: string): string | null;
}

/** A key's version and value. */
export interface SeenRecord {
  readonly version: number;
  readonly value: string;
}

/** All keys with the prefix, as a range has shown them. */
export interface SeenRange {
  /** Of the store then. */
  readonly version: number;
  readonly records: ReadonlyMap<string, SeenRecord>;
}

/** A change as a watch has told it. */
export interface SeenChange {
  /** Changes that are made together may have the same. */
  readonly version: number;
  readonly key: string;
  /** Null: the key is gone. */
  readonly value: string | null;
  /** It is gone because its time had come. */
  readonly isExpiry: boolean;
  /** What the key had before, null if it was not there; absent where that was not asked for. */
  readonly previous?: SeenRecord | null;
}

/** A version that a writer was told of a key. */
export interface ConfirmedVersion {
  readonly key: string;
  readonly version: number;
}

/** What was told without a gap: the keys at first, and each change since. */
interface Stretch {
  readonly start: SeenRange;
  readonly changes: SeenChange[];
  /** No further change is of this version or a lower one. */
  through: number;
}

/** Everything that one client was told of the keys with a prefix, by ranges and by a watch. */
export class WatchLog {
  readonly #prefix: string;
  readonly #stretches: Stretch[] = [];
  readonly #ranges: SeenRange[] = [];
  #wrong: string | null = null;

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** Up to which version everything was told. */
  get through(): number {
    return this.#stretches.at(-1)?.through ?? 0;
  }

  /** The watch begins, for the first time or anew, after what this range has shown. */
  begin(start: SeenRange): void {
    this.#stretches.push({ start, changes: [], through: start.version });
  }

  /** These changes were told at once, and with them, or without any, that there are no others up to version `through`. */
  changed(changes: readonly SeenChange[], through: number): void {
    const stretch = this.#stretches.at(-1);
    if (stretch === undefined) return;
    const late = changes.find(({ version }) => version <= stretch.through);
    if (late !== undefined)
      this.#wrong ??= `was told of change ${late.version} of ${late.key} after everything up to ${stretch.through}`;
    stretch.changes.push(...changes);
    stretch.through = through;
  }

  /** A range was read besides. */
  read(range: SeenRange): void {
    this.#ranges.push(range);
  }

  /**
   * What is wrong: in each stretch the changes must come in order, each once, those that writers know of among them, and must
   * make of the first range every other one.
   */
  check(confirmed: readonly ConfirmedVersion[], lasting: LastingKeys): string | null {
    for (const stretch of this.#stretches) {
      const wrong =
        this.#wrong ?? this.#checkChanges(stretch, confirmed) ?? this.#checkStates(stretch, lasting);
      if (wrong !== null) return `who watches '${this.#prefix}' ${wrong}`;
    }
    return null;
  }

  #checkChanges({ start, changes, through }: Stretch, confirmed: readonly ConfirmedVersion[]): string | null {
    /** By version: what was changed then. */
    const keys = new Map<number, string[]>();
    let last = start.version;
    for (const { version, key } of changes) {
      const together = keys.get(version) ?? [];
      if (version < last || together.includes(key)) return `was told of change ${version} after ${last}`;
      if (!key.startsWith(this.#prefix)) return `was told of ${key}`;
      keys.set(version, [...together, key]);
      last = version;
    }
    if (last > through) return `is to go on from ${through + 1} after change ${last}`;
    // Each version is a change of one key.
    if (this.#prefix === '' && changes.length !== through - start.version)
      return `was told of ${changes.length} changes from ${start.version + 1} to ${through}`;
    for (const { key, version } of confirmed) {
      const isTold = version > start.version && version <= through && key.startsWith(this.#prefix);
      if (isTold && keys.get(version)?.includes(key) !== true)
        return `was not told of change ${version} of ${key}`;
    }
    return null;
  }

  #checkStates({ start, changes, through }: Stretch, lasting: LastingKeys): string | null {
    const state = new KeyStates(start, lasting);
    // One of the same version as the first one may be older, and show keys whose time came in between.
    const ranges = this.#ranges.filter(({ version }) => version > start.version && version <= through);
    ranges.sort((a, b) => b.version - a.version);
    for (const change of changes) {
      while ((ranges.at(-1)?.version ?? Infinity) < change.version) {
        const wrong = state.compare(ranges.pop() as SeenRange);
        if (wrong !== null) return wrong;
      }
      const wrong = state.apply(change);
      if (wrong !== null) return wrong;
    }
    return ranges.reduceRight<string | null>((wrong, range) => wrong ?? state.compare(range), null);
  }
}

/** The keys as changes make them. */
class KeyStates {
  readonly #records: Map<string, SeenRecord>;
  readonly #lasting: LastingKeys;
  /**
   * Keys whose time had come when a range was read, and of which version that was: the change that says so may follow late, but no other
   * one may.
   */
  readonly #expired = new Map<string, number>();

  constructor(start: SeenRange, lasting: LastingKeys) {
    this.#records = new Map(start.records);
    this.#lasting = lasting;
  }

  apply({ version, key, value, isExpiry, previous }: SeenChange): string | null {
    const before = this.#records.get(key);
    const isOther = previous?.version !== before?.version || previous?.value !== before?.value;
    // No range shows a key whose time has come, which the change that says so still tells of.
    if (previous !== undefined && isOther && !(isExpiry && before === undefined))
      return `was told that change ${version} of ${key} replaced version ${previous?.version}, not ${before?.version}`;
    if (this.#expired.delete(key) && !isExpiry)
      return `was told of change ${version} of ${key}, which was gone`;
    if (value === null) {
      if (before === undefined && !isExpiry) return `was told that ${key} is gone, which was not there`;
      this.#records.delete(key);
      return null;
    }
    this.#records.set(key, { version, value });
    return this.#lasting.checkAppend(key, before?.value ?? '', value);
  }

  compare({ version, records }: SeenRange): string | null {
    const differs = (key: string, what: string): string =>
      `was told other changes than a range at ${version} shows: ${key} ${what}`;
    for (const [key, seen] of records) {
      const known = this.#records.get(key);
      if (known?.version !== seen.version || known.value !== seen.value)
        return differs(key, `has version ${seen.version}, not ${known?.version ?? 'none'}`);
      // Of the same version, the earlier range may come later here.
      if ((this.#expired.get(key) ?? version) < version) return differs(key, 'was gone, and is there again');
    }
    for (const key of this.#records.keys()) {
      if (records.has(key)) continue;
      if (this.#lasting.keys.includes(key)) return differs(key, 'is not there');
      if (!this.#expired.has(key)) this.#expired.set(key, version);
    }
    return null;
  }
}
