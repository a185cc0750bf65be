/** What people can do to a simulated cluster by hand, as data: a run replays from its seed and the list of them. */

const kinds = {
  /** The process is killed. */
  kill: ['server'],
  start: ['server'],
  /** What was not synced may be gone. */
  'lose-power': ['server'],
  /** The process stands still for so long, as in a long garbage collection. */
  pause: ['server', 'ms'],
  /** Nothing passes from one to the other. */
  cut: ['server', 'other'],
  join: ['server', 'other'],
  /** Nothing passes to and from the server. */
  isolate: ['server'],
  rejoin: ['server'],
  /** Messages from one to the other take longer by so much; 0: no longer. */
  'slow-link': ['server', 'other', 'ms'],
  /** Every sync of the disk takes so long; 0: as in the beginning. */
  'slow-disk': ['server', 'ms'],
  'fill-disk': ['server'],
  'empty-disk': ['server'],
  /** The wall clock jumps by so much. */
  'jump-clock': ['server', 'ms'],
  /** A client asks this server. */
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

/** A deed, and when it was done: all events up to that moment had happened. */
export interface TimedAction extends Action {
  readonly atMs: number;
}

const isNumber = (field: Field): boolean => field !== 'key' && field !== 'value';
const KEY_CHARACTERS_MAX = 40;
const VALUE_CHARACTERS_MAX = 200;
const MS_MAX = 86_400_000;

/** In words: `812.5 put 3 x hello`. */
export function formatAction(deed: TimedAction): string {
  return [deed.atMs, deed.kind, ...kinds[deed.kind].map((field) => deed[field] ?? '')].join(' ');
}

/** What `formatAction` wrote; null if it is nothing that can be done to a cluster of so many servers. */
export function parseAction(text: string, servers: number): TimedAction | null {
  const [time = '', kind = '', ...words] = text.split(' ');
  const atMs = Number(time);
  if (time === '' || !(atMs >= 0 && atMs <= MS_MAX) || !Object.hasOwn(kinds, kind)) return null;
  const fields: readonly Field[] = kinds[kind as ActionKind];
  // The last one may hold spaces.
  const given = [...words.slice(0, fields.length - 1), words.slice(fields.length - 1).join(' ')];
  const entries = fields.map((field, at): [Field, string | number] => [
    field,
    isNumber(field) ? Number(given[at] || NaN) : (given[at] ?? ''),
  ]);
  const deed = { atMs, kind: kind as ActionKind, ...Object.fromEntries(entries) } as TimedAction;
  return isPossible(deed, servers) ? deed : null;
}

function isPossible(deed: TimedAction, servers: number): boolean {
  const { server, other = 1, ms = 0, key = 'k', value = '' } = deed;
  const isServer = (id: number): boolean => Number.isInteger(id) && id >= 1 && id <= servers;
  return (
    isServer(server) &&
    isServer(other) &&
    (deed.other === undefined || other !== server) &&
    Math.abs(ms) <= MS_MAX &&
    (ms >= 0 || deed.kind === 'jump-clock') &&
    /^[\x21-\x7e]+$/.test(key) &&
    key.length <= KEY_CHARACTERS_MAX &&
    value.length <= VALUE_CHARACTERS_MAX
  );
}
