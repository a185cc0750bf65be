import type { StateMachine } from '../../common/state-machine.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import type { Incarnation, View } from './types.ts';
import { applyViewCommand, NO_VIEW_STATE, type ViewCommand, type ViewState } from './view-state.ts';

const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;

/** The state machine of the view service, replicated by a Raft group of monitors. */
export class ViewMachine implements StateMachine<ViewState> {
  readonly #storage: StateStorage;
  readonly #key: string;
  #state: ViewState = NO_VIEW_STATE;

  /** `key` is the storage key for the state. */
  constructor(storage: StateStorage, key: string) {
    this.#storage = storage;
    this.#key = key;
  }

  /** The state as of the last applied entry. */
  get state(): ViewState {
    return this.#state;
  }

  apply(bytes: Uint8Array): ViewState {
    const command = decodeViewCommand(bytes);
    if (command === null) return this.#state;
    const state = this.rule(this.#state, command);
    if (state !== this.#state) this.#replace(state);
    return state;
  }

  /** Sets the first view of a recovered cluster. This is not a command: every monitor must start from the result. */
  startAt(view: View): void {
    this.#replace({ view, acknowledged: view.number, inSync: false });
  }

  #replace(state: ViewState): void {
    this.#storage.put(this.#key, Buffer.from(JSON.stringify(state), 'utf8'));
    this.#state = state;
  }

  /** Returns the state that results from a command. */
  rule(state: ViewState, command: ViewCommand): ViewState {
    return applyViewCommand(state, command);
  }

  save(): boolean {
    // `apply` has already written every change to storage.
    return true;
  }

  load(): void {
    const bytes = this.#storage.get(this.#key);
    this.#state =
      bytes === undefined ? NO_VIEW_STATE : (JSON.parse(Buffer.from(bytes).toString('utf8')) as ViewState);
  }

  stateHash(): string {
    let hash = FNV_OFFSET;
    for (const byte of Buffer.from(JSON.stringify(this.#state), 'utf8')) {
      hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * FNV_PRIME);
    }
    return hash.toString(16).padStart(16, '0');
  }

  /** Views do not expire. The leading monitor decides when a server is dead. */
  nextDeadlineMs(): null {
    return null;
  }

  deadlineCommand(): Uint8Array {
    return new Uint8Array(0);
  }
}

export const encodeViewCommand = (command: ViewCommand): Uint8Array =>
  Buffer.from(JSON.stringify(command), 'utf8');

/** Returns null if the bytes are not a valid command. */
function decodeViewCommand(bytes: Uint8Array): ViewCommand | null {
  let value: Partial<Record<string, unknown>> | null;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8')) as Partial<Record<string, unknown>> | null;
  } catch {
    return null;
  }
  if (typeof value !== 'object' || value === null || !isIncarnation(value['primary'])) return null;
  const { command, primary, backup, number, after } = value;
  if (command === 'acknowledge' || command === 'in-sync')
    return isUint(number) ? { command, number, primary } : null;
  if (command !== 'change' || !isUint(after) || !(backup === null || isIncarnation(backup))) return null;
  return { command, after, primary, backup };
}

const isUint = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;

function isIncarnation(value: unknown): value is Incarnation {
  if (typeof value !== 'object' || value === null) return false;
  const { server, folder, boot } = value as Partial<Record<keyof Incarnation, unknown>>;
  return isUint(server) && isUint(boot) && typeof folder === 'string' && /^[0-9a-f]{16}$/.test(folder);
}
