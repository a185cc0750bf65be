/** The inputs to the log compaction decision. Indexes refer to log entries. */
export interface CompactionState {
  readonly logBytes: number;
  readonly logBytesMax: number;
  /** The log size above which compaction starts. */
  readonly cutAboveBytes: number;
  /** The log size that compaction aims for. */
  readonly keptBytes: number;
  readonly firstIndex: number;
  /** The last index in the durable state. A restart replays the log from here. */
  readonly durableIndex: number;
  /** The lowest index that an active follower still needs, or Infinity. Respected up to twice `logBytesMax`. */
  readonly neededIndex: number;
  /**
   * The lowest index of a snapshot in transfer, or Infinity. Respected up to three times `logBytesMax`,
   * before the leader would stop accepting writes. Beyond that, the follower needs another snapshot but the
   * cluster stays available.
   */
  readonly heldIndex: number;
}

export type CompactionStep =
  | { readonly step: 'none' }
  /** The durable state is too far behind to compact enough of the log, so a checkpoint must come first. */
  | { readonly step: 'checkpoint' }
  | { readonly step: 'cut'; readonly index: number };

/**
 * Decides how to keep the log within its limit. Compacts to well below the limit, so that compactions and the
 * checkpoints that they need are rare, but never past the durable state.
 *
 * @param indexBelow returns the first index from which the rest of the log fits into the given number of
 * bytes
 */
export function planCompaction(
  state: CompactionState,
  indexBelow: (bytes: number) => number,
): CompactionStep {
  if (state.logBytes <= state.cutAboveBytes) return { step: 'none' };
  const wanted = indexBelow(state.keptBytes) - 1;
  const respected = state.logBytes > 2 * state.logBytesMax ? Infinity : state.neededIndex - 1;
  const held = state.logBytes > 3 * state.logBytesMax ? Infinity : state.heldIndex;
  const index = Math.min(wanted, state.durableIndex, respected, held);
  if (index >= state.firstIndex) return { step: 'cut', index };
  return state.durableIndex < wanted ? { step: 'checkpoint' } : { step: 'none' };
}
