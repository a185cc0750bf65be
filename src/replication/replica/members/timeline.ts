/**
 * The timeline records the first index of each term in the replicated state. It identifies a history after its log has been
 * compacted, travels in snapshots, and continues across a recovery.
 */
import { supports } from '../../../common/releases.ts';
import type { Entry } from '../../raft/types.ts';
import { namespaces, type StateStorage, type Store } from '../../store/store.ts';
import { holdsRecord } from '../log/envelope.ts';
import { releaseOf } from './cluster-release.ts';

const KEY = `${namespaces.replica}timeline`;
export const TERMS_MAX = 256;

export interface LogPosition {
  readonly term: number;
  readonly index: number;
}

/** An applied history. */
export interface Timeline {
  /** The latest terms, oldest first. The oldest one may have begun before its `firstIndex`. */
  readonly terms: readonly (readonly [term: number, firstIndex: number])[];
  readonly lastIndex: number;
}

type State = StateStorage & Pick<Store, 'position'>;

/**
 * Whether an entry is part of a history. False means that the history has another entry at that index, or ends before it. Returns
 * null if the position precedes what the timeline knows.
 */
export function holds({ terms, lastIndex }: Timeline, { term, index }: LogPosition): boolean | null {
  if (index === 0) return true;
  if (index > lastIndex) return false;
  const known = terms.findLast(([, firstIndex]) => firstIndex <= index);
  if (known !== undefined) return known[0] === term;
  // Terms never decrease along a log.
  return term > (terms[0]?.[0] ?? Infinity) ? false : null;
}

/** The timeline of a state. Until the cluster version allows recording it, it knows only the last applied entry. */
export function timelineOf(state: State): Timeline {
  const { term, index } = state.position;
  return { terms: recordedTerms(state) ?? (index === 0 ? [] : [[term, index]]), lastIndex: index };
}

/** Call this after each entry is applied, before the state's position advances. */
export function extendTimeline(state: State, entry: Entry): void {
  // The timeline begins with the record that raises the cluster version.
  if (entry.term !== state.position.term || holdsRecord(entry)) recordTerm(state, entry);
}

/** Records that a term begins at this position, unless it has already begun. */
export function recordTerm(state: StateStorage, { term, index }: LogPosition): void {
  if (!supports(releaseOf(state).release, 'timeline')) return;
  const terms = recordedTerms(state) ?? [];
  if (terms.at(-1)?.[0] === term) return;
  state.put(KEY, Buffer.from(JSON.stringify([...terms, [term, index]].slice(-TERMS_MAX)), 'utf8'));
}

function recordedTerms(state: StateStorage): Timeline['terms'] | null {
  const bytes = state.get(KEY);
  return bytes === undefined ? null : (JSON.parse(Buffer.from(bytes).toString('utf8')) as Timeline['terms']);
}
