import type { TextDialectName } from '#dist/server/protocols/text/wire/text-dialects.js';

export interface FaultSpec {
  /** The checks that must detect the fault. */
  readonly foundBy: readonly string[];
  readonly dialect?: TextDialectName;
}

/** Bugs that the model cluster can simulate, and the checks that detect each one. */
export const faults = {
  'loses a write': { foundBy: ['basic/clients', 'order/pipelined'] },
  'loses the last write with its leader': { foundBy: ['failure/replication'], dialect: 'redirect' },
  'answers without a majority': { foundBy: ['failure/majority-down', 'failure/start-one-by-one'] },
  'exits when a majority is missing': { foundBy: ['failure/start-one-by-one'] },
  'never elects a new leader': { foundBy: ['failure/leader-election'], dialect: 'raft-golang' },
  'loses all data when all servers are down': { foundBy: ['failure/all-down'] },
  'reuses versions after a restart': { foundBy: ['failure/all-down'] },
  'does not catch up': { foundBy: ['failure/catch-up', 'failure/stress'] },
  'ignores versions': { foundBy: ['basic/cas', 'race/cas'] },
  'counts versions per key': { foundBy: ['basic/versions'] },
  'lets two conflicting writes win': { foundBy: ['race/cas', 'race/counter'] },
  'creates a key on cas': { foundBy: ['basic/cas'] },
  'reports deleting a missing key': { foundBy: ['basic/delete'] },
  'overwrites on a create-only set': { foundBy: ['basic/overwrite', 'race/create'], dialect: 'raft-golang' },
  'mangles binary values': { foundBy: ['values/binary', 'values/random'] },
  'ends values at a line end': { foundBy: ['values/line-ends', 'order/pipelined'] },
  'truncates large values': { foundBy: ['values/sizes'] },
  'answers noreply': { foundBy: ['order/noreply'] },
  'drops noreply': { foundBy: ['order/noreply'] },
  'redirects noreply': { foundBy: ['order/noreply-everywhere'], dialect: 'redirect' },
  'answers out of order': { foundBy: ['order/pipelined'] },
  'assumes that each packet holds whole requests': { foundBy: ['order/byte-by-byte', 'order/random-pieces'] },
  'hangs after a malformed line': { foundBy: ['input/malformed'] },
  'crashes on noise': { foundBy: ['input/noise'] },
  'reads values as commands': { foundBy: ['input/wrong-length'] },
  'never expires': { foundBy: ['expiry/gone'] },
  'reports the original TTL': { foundBy: ['expiry/left'] },
  'brings expired keys back': { foundBy: ['failure/expiry'] },
  'serves stale local reads': { foundBy: ['basic/everywhere', 'history/linearizable'] },
  'serves reads as a deposed leader': { foundBy: ['failure/history'], dialect: 'redirect' },
  'redirects to itself': { foundBy: ['redirect/names-leader', 'redirect/no-loop'], dialect: 'redirect' },
  'redirects to the wrong server': { foundBy: ['redirect/names-leader'], dialect: 'raft-golang' },
  'executes redirected writes': { foundBy: ['redirect/not-done'], dialect: 'redirect-legacy' },
} as const satisfies Record<string, FaultSpec>;

export type Fault = keyof typeof faults;
