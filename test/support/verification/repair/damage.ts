/** What can be damaged in a data directory. */
import type { Prng } from '#dist/base/prng.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import type { SimulatedServer, StateCheck } from './members.ts';

/** How the server's process ends before the damage, if it does. */
export type Moment = 'running' | 'stopped' | 'killed' | 'without power';

export interface Damage {
  readonly name: string;
  /** The description of the repair. */
  readonly reported: RegExp;
  readonly moments: readonly Moment[];
  /** Whether only the state hashes show it. */
  readonly needsComparison?: true;
  readonly inject: (server: SimulatedServer, prng: Prng) => void;
}

/** Each case writes this key before the damage, and again after it. */
export const MARKED_KEY = 'marked';
export const MARK = '<the marked value>';

const DOWN: readonly Moment[] = ['stopped', 'killed', 'without power'];
const ALWAYS: readonly Moment[] = ['running', ...DOWN];

function flip({ disk }: SimulatedServer, path: string, offset: number, prng: Prng): void {
  const mask = 1 << prng.below(8);
  disk.damage(path, offset, (byte) => byte ^ mask);
}

function flipLog(server: SimulatedServer, prng: Prng): void {
  for (const [path, bytes] of server.disk.image()) {
    const at = path.startsWith(server.path('log')) ? Buffer.from(bytes).indexOf(MARK) : -1;
    if (at >= 0) return flip(server, path, at + prng.below(MARK.length), prng);
  }
  throw new SimFailure('the log lacks the marked value');
}

const foundBy = (check: StateCheck): Pick<Damage, 'reported' | 'inject'> => ({
  reported: new RegExp(check),
  inject: (server) => void (server.failingCheck = check),
});

export const DAMAGES = {
  log: { name: 'a flipped bit in the log', reported: /\d{10}\.wal/, moments: ALWAYS, inject: flipLog },
  identity: {
    name: 'a flipped bit in the identity',
    reported: /identity\.json/,
    moments: ALWAYS,
    inject: (server, prng) => flip(server, server.path('identity.json'), 6, prng),
  },
  // A start tolerates one bad slot, and a server that takes writes overwrites both.
  hardState: {
    name: 'flipped bits in the hard state',
    reported: /hard-state/,
    moments: DOWN,
    inject: (server, prng) =>
      [30, 4_126].forEach((at) => flip(server, server.path('log', 'hard-state'), at, prng)),
  },
  pointer: {
    name: 'a flipped bit in the state pointer',
    reported: /CURRENT/,
    moments: DOWN,
    inject: (server, prng) => flip(server, server.path('state', 'CURRENT'), 3, prng),
  },
  entries: { name: 'a damaged value in the store', moments: ALWAYS, ...foundBy('scrubEntries') },
  files: { name: 'a damaged value file or history', moments: ALWAYS, ...foundBy('scrubFiles') },
  pages: { name: 'a damaged page or journal', moments: DOWN, ...foundBy('verifyStore') },
  // After a crash, the log could restore the key.
  divergence: {
    name: 'a state that has diverged with valid checksums',
    reported: /differs from that of a majority/,
    moments: ['stopped'],
    needsComparison: true,
    inject: (server) => void (server.onOpenStore = (store) => store.delete(`k${MARKED_KEY}`)),
  },
} satisfies Record<string, Damage>;
