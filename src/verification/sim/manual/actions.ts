/**
 * The manual actions on a simulated cluster, with their fields. A run can be replayed from its seed and its
 * list of actions.
 */

const kinds = {
  /** Kills the process. */
  kill: ['server'],
  start: ['server'],
  /** Cuts the power, so unsynced data may be lost. */
  'lose-power': ['server'],
  /** Suspends the process for `ms`, like a long garbage collection. */
  pause: ['server', 'ms'],
  /** Blocks messages from `server` to `other`. */
  cut: ['server', 'other'],
  join: ['server', 'other'],
  /** Blocks all messages to and from the server. */
  isolate: ['server'],
  rejoin: ['server'],
  /** Delays messages from `server` to `other` by `ms`. 0 removes the delay. */
  'slow-link': ['server', 'other', 'ms'],
  /** Makes every disk sync take `ms`. 0 restores the original latency. */
  'slow-disk': ['server', 'ms'],
  'fill-disk': ['server'],
  'empty-disk': ['server'],
  /** Moves the wall clock by `ms`. */
  'jump-clock': ['server', 'ms'],
  /** Sends a client request to the server. */
  put: ['server', 'key', 'value'],
  get: ['server', 'key'],
} as const satisfies Record<string, readonly Field[]>;

type Field = 'server' | 'other' | 'ms' | 'key' | 'value';
export type ActionKind = keyof typeof kinds;

export interface Action {
  readonly kind: ActionKind;
  readonly server: number;
  readonly other?: number;
  readonly ms?: number;
  readonly key?: string;
  readonly value?: string;
}

/** An action and its time. All events up to that time ran before the action. */
export interface TimedAction extends Action {
  readonly atMs: number;
}

const isNumber = (field: Field): boolean => field !== 'key' && field !== 'value';
const KEY_CHARACTERS_MAX = 40;
const VALUE_CHARACTERS_MAX = 200;
const MS_MAX = 86_400_000;

/** Formats an action as text, such as `812.5 put 3 x hello`. */
export function formatAction(action: TimedAction): string {
  return [action.atMs, action.kind, ...kinds[action.kind].map((field) => action[field] ?? '')].join(' ');
}

/** Parses the output of `formatAction`. Returns null if the action is invalid for a cluster of this size. */
export function parseAction(text: string, servers: number): TimedAction | null {
  const [time = '', kind = '', ...words] = text.split(' ');
  const atMs = Number(time);
  if (time === '' || !(atMs >= 0 && atMs <= MS_MAX) || !Object.hasOwn(kinds, kind)) return null;
  const fields: readonly Field[] = kinds[kind as ActionKind];
  // The last field may contain spaces.
  const given = [...words.slice(0, fields.length - 1), words.slice(fields.length - 1).join(' ')];
  const entries = fields.map((field, at): [Field, string | number] => [
    field,
    isNumber(field) ? Number(given[at] || NaN) : (given[at] ?? ''),
  ]);
  const action = { atMs, kind: kind as ActionKind, ...Object.fromEntries(entries) } as TimedAction;
  return isPossible(action, servers) ? action : null;
}

function isPossible(action: TimedAction, servers: number): boolean {
  const { server, other = 0, ms = 0, key = 'k', value = '' } = action;
  const isServer = (id: number): boolean => Number.isInteger(id) && id >= 0 && id < servers;
  return (
    isServer(server) &&
    isServer(other) &&
    (action.other === undefined || other !== server) &&
    Math.abs(ms) <= MS_MAX &&
    (ms >= 0 || action.kind === 'jump-clock') &&
    /^[\x21-\x7e]+$/.test(key) &&
    key.length <= KEY_CHARACTERS_MAX &&
    value.length <= VALUE_CHARACTERS_MAX
  );
}
