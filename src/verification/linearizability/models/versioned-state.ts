/** The state of one key in the versioned model. See `versioned.ts`. */
export interface VersionedState {
  /** The value's ID, or 0 if the key is absent. */
  readonly value: number;
  /** The value's version, or 0 if it is unknown because no client saw the write's response. */
  readonly version: number;
  /** The next write's version must exceed this. An unknown current version is at least this. */
  readonly floor: number;
  /** Versions above `floor` that an unknown version is known not to be, in ascending order. */
  readonly notVersions: readonly number[];
  /** The TTL that the value was written with, or 0 if it does not expire. */
  readonly ttlMs: number;
  /** The earliest time at which the key can expire, or Infinity if it has no TTL. */
  readonly expiryFromMs: number;
  /** The earliest time at which later operations can take effect, as implied by an observed expiry. */
  readonly notBeforeMs: number;
}

export const absentFromStart: VersionedState = {
  value: 0,
  version: 0,
  floor: 0,
  notVersions: [],
  ttlMs: 0,
  expiryFromMs: Infinity,
  notBeforeMs: -Infinity,
};

/** Returns the state after the key expires, or undefined if it cannot have expired by `ms`. */
export function expiredBy(state: VersionedState, ms: number): VersionedState | undefined {
  const { floor, notBeforeMs, expiryFromMs } = state;
  // `ms` is infinite for an operation without a response.
  if (ms < expiryFromMs || expiryFromMs === Infinity) return undefined;
  return { ...absentFromStart, floor, notBeforeMs: Math.max(notBeforeMs, expiryFromMs) };
}

/** Returns the state after the key is deleted. */
export function deleted(state: VersionedState): VersionedState {
  return { ...absentFromStart, floor: state.floor, notBeforeMs: state.notBeforeMs };
}

/** Refines the state so that the current version is `version`. Returns undefined if that is impossible. */
export function withVersion(state: VersionedState, version: number): VersionedState | undefined {
  if (state.version !== 0) return state.version === version ? state : undefined;
  if (version < state.floor || state.notVersions.includes(version)) return undefined;
  return { ...state, version, floor: version, notVersions: [] };
}

/**
 * Returns the state with the version that a write created (undefined if unseen). Returns undefined if that
 * version is impossible.
 */
export function withNewVersion(
  state: VersionedState,
  version: number | undefined,
): VersionedState | undefined {
  if (version === undefined) return { ...state, version: 0, floor: state.floor + 1, notVersions: [] };
  return version <= state.floor ? undefined : { ...state, version, floor: version, notVersions: [] };
}

/** Returns the state after a hypothetical write, whose version no client ever sees. */
export const withSupposedVersion = (state: VersionedState): VersionedState => ({
  ...state,
  version: Infinity,
  notVersions: [],
});

/** Returns a string that uniquely identifies the state. */
export function stateKey(state: VersionedState): string {
  const { value, version, floor, notVersions, ttlMs, expiryFromMs, notBeforeMs } = state;
  return `${value} ${version} ${floor} ${notVersions.join()} ${ttlMs} ${expiryFromMs} ${notBeforeMs}`;
}

/** Refines the state so that the current version is not `version`. Returns undefined if it is. */
export function withoutVersion(state: VersionedState, version: number): VersionedState | undefined {
  if (state.version !== 0) return state.version === version ? undefined : state;
  if (version < state.floor || state.notVersions.includes(version)) return state;
  const excluded = [...state.notVersions, version].sort((a, b) => a - b);
  let { floor } = state;
  while (excluded[0] === floor) {
    excluded.shift();
    floor++;
  }
  return { ...state, floor, notVersions: excluded };
}
