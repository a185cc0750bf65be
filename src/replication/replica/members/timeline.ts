/**
 * The timeline records the first index of each term in the replicated state. It identifies a history after its log has been
 * compacted, travels in snapshots, and continues across a recovery.
 */
import { supports } from '../../../common/releases.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { Entry } from '../../raft/types.ts';
import { namespaces, type StateStorage, type Store } from '../../../storage/store/store.ts';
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
type CommittedLog = Pick<CoreNode, 'commitIndex' | 'termAt'>;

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

/** Whether two histories have different entries at one index, as far as their timelines show. */
export function contradicts(a: Timeline, b: Timeline): boolean {
  const [shorter, longer] = a.lastIndex <= b.lastIndex ? [a, b] : [b, a];
  const term = shorter.terms.at(-1)?.[0];
  return term !== undefined && holds(longer, { term, index: shorter.lastIndex }) === false;
}

/** The timeline of a state, continued with the committed entries of its log. */
export function committedTimeline(state: State, log: CommittedLog): Timeline {
  const { commitIndex } = log;
  const applied = timelineOf(state);
  // The log can already follow a snapshot that the next turn installs.
  if (log.termAt(applied.lastIndex) === undefined) return applied;
  const terms = [...applied.terms];
  let { term, index } = state.position;
  while (log.termAt(commitIndex) !== term) {
    index = nextTermStart(log, term, index);
    term = log.termAt(index) as number;
    terms.push([term, index]);
  }
  return { terms, lastIndex: commitIndex };
}

/** Returns the first committed index after `index` that has a later term. There must be one. */
function nextTermStart(log: CommittedLog, term: number, index: number): number {
  let [low, high] = [index + 1, log.commitIndex];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (log.termAt(middle) === term) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Reads a timeline from parsed JSON. Returns null for any other value. */
export function parseTimeline(value: unknown): Timeline | null {
  const { terms, lastIndex } = (value ?? {}) as Partial<Record<keyof Timeline, unknown>>;
  const isTerm = (row: unknown): boolean =>
    Array.isArray(row) && row.length === 2 && row.every(Number.isSafeInteger);
  return Array.isArray(terms) && terms.every(isTerm) && Number.isSafeInteger(lastIndex)
    ? (value as Timeline)
    : null;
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
