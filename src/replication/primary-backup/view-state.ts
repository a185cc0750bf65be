import { assert } from '../../base/assert.ts';
import { isSuccessor, NO_VIEW, sameIncarnation, type Incarnation, type View } from './types.ts';

/** The replicated, durable state of the view service. */
export interface ViewState {
  readonly view: View;
  /**
   * The number of the last view that its primary acknowledged. Equals `view.number` once the current view is
   * acknowledged.
   */
  readonly acknowledged: number;
  /** Whether the current primary has reported its backup as in sync. Never reset within a view. */
  readonly inSync: boolean;
}

export const NO_VIEW_STATE: ViewState = { view: NO_VIEW, acknowledged: 0, inSync: false };

/** A change to the view state. Pings are not replicated. */
export type ViewCommand =
  | { readonly command: 'acknowledge'; readonly number: number; readonly primary: Incarnation }
  | { readonly command: 'in-sync'; readonly number: number; readonly primary: Incarnation }
  | {
      readonly command: 'change';
      /** The number of the view that the new one replaces. */
      readonly after: number;
      readonly primary: Incarnation;
      readonly backup: Incarnation | null;
    };

export const isAcknowledged = ({ view, acknowledged }: ViewState): boolean => view.number === acknowledged;

/**
 * Applies the rules of succession (docs/adr/0011). Returns the same state object if the command is stale or
 * not allowed.
 */
export function applyViewCommand(state: ViewState, command: ViewCommand): ViewState {
  const { view } = state;
  switch (command.command) {
    case 'acknowledge':
      if (command.number !== view.number || !sameIncarnation(command.primary, view.primary)) return state;
      return isAcknowledged(state) ? state : { ...state, acknowledged: view.number };
    case 'in-sync':
      if (command.number !== view.number || !sameIncarnation(command.primary, view.primary)) return state;
      if (!isAcknowledged(state) || view.backup === null || state.inSync) return state;
      return { ...state, inSync: true };
    case 'change': {
      const { after, primary, backup } = command;
      if (after !== view.number || !mayFollow(state, primary)) return state;
      if (backup !== null && backup.server === primary.server) return state;
      return {
        view: { number: view.number + 1, primary, backup },
        acknowledged: state.acknowledged,
        inSync: false,
      };
    }
  }
}

/** Whether this incarnation may be the next primary. It must have every write that was ever acknowledged. */
export function mayFollow(state: ViewState, primary: Incarnation): boolean {
  const { view, inSync } = state;
  if (view.number === 0) return true;
  assert(view.primary !== null, 'every view but the first has a primary');
  // Until the primary acknowledges its view, only its own restart is known to have the writes that it may
  // have acknowledged.
  if (!isAcknowledged(state)) return isSuccessor(primary, view.primary);
  if (sameIncarnation(primary, view.primary) || isSuccessor(primary, view.primary)) return true;
  if (view.backup === null || !inSync) return false;
  return sameIncarnation(primary, view.backup) || isSuccessor(primary, view.backup);
}
