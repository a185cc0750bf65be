import { excludes } from '../integrity/verdicts.ts';
import { assert } from '../../../base/assert.ts';
import type { Prng } from '../../../base/prng.ts';
import { NO_CONF } from '../../raft/config.ts';
import { serverOf } from '../../raft/types.ts';
import type { ServerEntry } from '../envelope.ts';
import { AddressBook } from '../members/address-book.ts';
import { randomHex, type EngineName } from '../members/identity.ts';
import { Membership } from '../members/membership.ts';
import { addFormerCluster } from './former-clusters.ts';
import { finishRecovery, lastPosition, type StoppedMember } from './new-cluster.ts';

/**
 * Makes a server the only member of a new cluster, or finishes an interrupted attempt. `changeMachine` is called once the
 * whole log is applied.
 */
export function recoverServer(
  member: StoppedMember & { readonly engine: EngineName; readonly prng: Prng },
  changeMachine: (stampMs: number) => void,
): Promise<void> {
  const { identity, store, initial, engine, prng } = member;
  if (!identity.isRecovering)
    identity.beginRecovery(randomHex(prng, 4), lastPosition(member).index + 1, initial.hardState.term + 1);
  // These verdicts compare the log with that of the old cluster. In the new one, this log is the reference.
  for (const { kind } of member.verdicts.all) if (excludes(kind)) member.verdicts.remove(kind);
  return finishRecovery(member, (stampMs) => {
    assert(identity.recovery !== null, 'the recovery has begun');
    changeMachine(stampMs);
    addFormerCluster(store, identity.recovery.formerClusterId);
    if (engine !== 'raft') return;
    new Membership(store).restart(identity.clusterId, { ...NO_CONF, voters: [identity.member] });
    expectOthers(new AddressBook(store), serverOf(identity.member));
  });
}

/** Turns the other servers into pending additions, so that they can join at their addresses without `kvraft member add`. */
function expectOthers(addressBook: AddressBook, own: number): void {
  const entries: Record<string, ServerEntry> = {};
  for (const [server, { at, to, copy }] of addressBook.entries) {
    const target = to ?? at;
    if (server === own) entries[server] = { at: at ?? target };
    else if (target !== null) entries[server] = { at: null, to: target, ...(copy && { copy }) };
  }
  addressBook.apply({ record: 'servers', entries });
}
