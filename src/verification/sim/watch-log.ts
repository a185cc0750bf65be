/** Keys that never expire, and the check on how their values may change. See `TokenLog`. */
export interface LastingKeys {
  readonly keys: readonly string[];
  /** Checks that `value` may follow `before`. Returns the violation, or null. */
  checkAppend(key: string, before: string, value: string): string | null;
}

/** A key's version and value. */
export interface SeenRecord {
  readonly version: number;
  readonly value: string;
}

/** All keys with the prefix, as a range read returned them. */
export interface SeenRange {
  /** The store's version at the time of the read. */
  readonly version: number;
  readonly records: ReadonlyMap<string, SeenRecord>;
}

/** A change as a watch reported it. */
export interface SeenChange {
  /** The version of the change. Changes made together may share one. */
  readonly version: number;
  readonly key: string;
  /** The new value, or null if the key was removed. */
  readonly value: string | null;
  /** True if the key was removed because it expired. */
  readonly isExpiry: boolean;
  /** The previous record, or null if the key did not exist. Absent unless the watch requested it. */
  readonly previous?: SeenRecord | null;
}

/** A version of a key that was acknowledged to a writer. */
export interface ConfirmedVersion {
  readonly key: string;
  readonly version: number;
}

/** An uninterrupted part of a watch: the initial keys and every change since. */
interface Stretch {
  readonly start: SeenRange;
  readonly changes: SeenChange[];
  /** The version up to which all changes have been reported. */
  through: number;
}

/** Records everything that one client learned about the keys with a prefix, from range reads and a watch. */
export class WatchLog {
  readonly #prefix: string;
  readonly #stretches: Stretch[] = [];
  readonly #ranges: SeenRange[] = [];
  #wrong: string | null = null;

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** The version up to which all changes have been reported. */
  get through(): number {
    return this.#stretches.at(-1)?.through ?? 0;
  }

  /** Records that the watch starts or restarts after this range read. */
  begin(start: SeenRange): void {
    this.#stretches.push({ start, changes: [], through: start.version });
  }

  /** Records a watch response: its changes (possibly none), and that there are no others up to version `through`. */
  changed(changes: readonly SeenChange[], through: number): void {
    const stretch = this.#stretches.at(-1);
    if (stretch === undefined) return;
    const late = changes.find(({ version }) => version <= stretch.through);
    if (late !== undefined)
      this.#wrong ??= `reported change ${late.version} of ${late.key} after reporting everything up to ${stretch.through}`;
    stretch.changes.push(...changes);
    stretch.through = through;
  }

  /** Records an additional range read. */
  read(range: SeenRange): void {
    this.#ranges.push(range);
  }

  /**
   * Checks that each stretch has its changes in order and without duplicates, includes all acknowledged
   * writes, and transforms its first range into every later one. Returns the violation, or null.
   * `announcements` are the versions that this watch skips, and after which it gets deletions late.
   */
  check(
    confirmed: readonly ConfirmedVersion[],
    lasting: LastingKeys,
    announcements: readonly number[] = [],
  ): string | null {
    for (const stretch of this.#stretches) {
      const wrong =
        this.#wrong ??
        this.#checkChanges(stretch, confirmed, announcements) ??
        this.#checkStates(stretch, lasting, announcements);
      if (wrong !== null) return `the watch on '${this.#prefix}' ${wrong}`;
    }
    return null;
  }

  #checkChanges(
    { start, changes, through }: Stretch,
    confirmed: readonly ConfirmedVersion[],
    announcements: readonly number[],
  ): string | null {
    /** The keys changed at each version. */
    const keys = new Map<number, string[]>();
    let last = start.version;
    for (const { version, key } of changes) {
      const together = keys.get(version) ?? [];
      if (version < last || together.includes(key)) return `reported change ${version} after ${last}`;
      if (!key.startsWith(this.#prefix)) return `reported the unrelated key ${key}`;
      keys.set(version, [...together, key]);
      last = version;
    }
    if (last > through) return `resumes from ${through + 1} after change ${last}`;
    // Each other version is a change of one key.
    const skipped = announcements.filter((version) => version > start.version && version <= through).length;
    if (this.#prefix === '' && changes.length + skipped !== through - start.version)
      return `reported ${changes.length} changes from ${start.version + 1} to ${through}`;
    for (const { key, version } of confirmed) {
      const isExpected = version > start.version && version <= through && key.startsWith(this.#prefix);
      if (isExpected && keys.get(version)?.includes(key) !== true)
        return `missed change ${version} of ${key}`;
    }
    return null;
  }

  #checkStates(
    { start, changes, through }: Stretch,
    lasting: LastingKeys,
    announcements: readonly number[],
  ): string | null {
    const state = new KeyStates(start, lasting, announcements);
    // Skip range reads at the version of `start`. One may have run before `start` was read, and contain keys that have expired since.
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

/** The state of the keys, rebuilt by applying the reported changes. */
class KeyStates {
  readonly #records: Map<string, SeenRecord>;
  readonly #lasting: LastingKeys;
  /**
   * Keys that had expired when a range was read, with that range's version. The expiry event may arrive late,
   * but no other change of the key may precede it.
   */
  readonly #expired = new Map<string, number>();
  readonly #announcements: readonly number[];

  constructor(start: SeenRange, lasting: LastingKeys, announcements: readonly number[]) {
    this.#announcements = announcements;
    this.#records = new Map(start.records);
    this.#lasting = lasting;
  }

  apply({ version, key, value, previous, ...change }: SeenChange): string | null {
    const before = this.#records.get(key);
    const isAnnounced =
      value === null && this.#announcements.some((at) => at > (before?.version ?? 0) && at < version);
    const isExpiry = change.isExpiry || isAnnounced;
    const isOther = previous?.version !== before?.version || previous?.value !== before?.value;
    // Ranges omit an expired key, but its expiry event still reports the previous record.
    if (previous !== undefined && isOther && !(isExpiry && before === undefined))
      return `reported that change ${version} of ${key} replaced version ${previous?.version}, not ${before?.version}`;
    if (this.#expired.delete(key) && !isExpiry)
      return `reported change ${version} of ${key}, which had expired`;
    if (value === null) {
      if (before === undefined && !isExpiry) return `reported the deletion of ${key}, which did not exist`;
      this.#records.delete(key);
      return null;
    }
    this.#records.set(key, { version, value });
    return this.#lasting.checkAppend(key, before?.value ?? '', value);
  }

  compare({ version, records }: SeenRange): string | null {
    const differs = (key: string, what: string): string =>
      `disagrees with a range at version ${version}: ${key} ${what}`;
    for (const [key, seen] of records) {
      const known = this.#records.get(key);
      if (known?.version !== seen.version || known.value !== seen.value)
        return differs(key, `has version ${seen.version}, not ${known?.version ?? 'none'}`);
      // Ranges with the same version may be compared out of order.
      if ((this.#expired.get(key) ?? version) < version) return differs(key, 'reappeared after it expired');
    }
    for (const key of this.#records.keys()) {
      if (records.has(key)) continue;
      if (this.#lasting.keys.includes(key)) return differs(key, 'is missing');
      if (!this.#expired.has(key)) this.#expired.set(key, version);
    }
    return null;
  }
}
