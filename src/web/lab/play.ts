import { formatAction, parseAction, type TimedAction } from '../../verification/sim/manual/actions.ts';

/** The scripted part of a run, which plays until the user takes over. */
export type Script =
  /** No script: an idle cluster for the user to experiment with. */
  | { readonly kind: 'free'; readonly servers: number }
  /** A narrated scene. */
  | { readonly kind: 'scene'; readonly name: string }
  /** A scenario from `kvraft sim --scenario list`. */
  | { readonly kind: 'scenario'; readonly name: string }
  /** The random simulation that `kvraft sim --seed` runs. */
  | { readonly kind: 'world' };

/** Everything that determines a run. The same play always produces the same events. */
export interface Play {
  readonly script: Script;
  readonly seed: number;
  /** When the user interrupted the script, in milliseconds, or null if the script ran to its end. */
  readonly takenOverMs: number | null;
  readonly actions: readonly TimedAction[];
}

const SERVERS_MIN = 3;
export const SERVERS_MAX = 7;
/** More actions than this would take too long to replay. */
const ACTIONS_MAX = 500;

export const playOf = (script: Script, seed = 1): Play => ({ script, seed, takenOverMs: null, actions: [] });

/** Formats a play as a URL fragment, such as `servers=5&seed=1&do=812.5+kill+3`. */
export function formatPlay({ script, seed, takenOverMs, actions }: Play): string {
  const fields = new URLSearchParams();
  if (script.kind === 'free') fields.set('servers', String(script.servers));
  else if (script.kind !== 'world') fields.set(script.kind, script.name);
  if (script.kind !== 'scene' || seed !== 1) fields.set('seed', String(seed));
  if (takenOverMs !== null) fields.set('until', String(takenOverMs));
  for (const action of actions) fields.append('do', formatAction(action));
  return fields.toString();
}

/** Parses a URL fragment, or returns null if it is invalid. `serversOf` must return 0 for an unknown script. */
export function parsePlay(text: string, serversOf: (script: Script, seed: number) => number): Play | null {
  const fields = new URLSearchParams(text);
  const script = parseScript(fields);
  const seed = Number(fields.get('seed') ?? 1);
  const until = fields.get('until');
  const takenOverMs = until === null ? null : Number(until);
  if (script === null || !Number.isSafeInteger(seed) || seed < 0) return null;
  if (takenOverMs !== null && !(takenOverMs >= 0 && Number.isFinite(takenOverMs))) return null;
  const servers = serversOf(script, seed);
  if (servers === 0) return null;
  const actions = fields.getAll('do').map((action) => parseAction(action, servers));
  if (actions.length > ACTIONS_MAX || !actions.every((action) => action !== null)) return null;
  return { script, seed, takenOverMs, actions: actions.toSorted((a, b) => a.atMs - b.atMs) };
}

function parseScript(fields: URLSearchParams): Script | null {
  const scene = fields.get('scene');
  const scenario = fields.get('scenario');
  const servers = fields.get('servers');
  if (scene !== null) return { kind: 'scene', name: scene };
  if (scenario !== null) return { kind: 'scenario', name: scenario };
  if (servers === null) return fields.has('seed') ? { kind: 'world' } : null;
  const count = Number(servers);
  const isPossible = Number.isInteger(count) && count >= SERVERS_MIN && count <= SERVERS_MAX;
  return isPossible ? { kind: 'free', servers: count } : null;
}
