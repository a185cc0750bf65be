import { excludes } from '../integrity/verdicts.ts';
import type { Prng } from '../../../base/prng.ts';
import { hasCode, KvraftError, messageOf } from '../../../common/errors.ts';
import type { RequestPosition } from '../../../common/fatal-request.ts';
import { NO_CONF } from '../../raft/config.ts';
import { serverOf } from '../../raft/types.ts';
import type { ServerEntry } from '../log/envelope.ts';
import { AddressBook } from '../members/address-book.ts';
import { randomHex, type EngineName } from '../members/identity.ts';
import { Membership } from '../members/membership.ts';
import { addFormerCluster } from '../members/former-clusters.ts';
import { TERM_STEP_MAX } from '../options.ts';
import {
  finishRecovery,
  lastPosition,
  prepareState,
  type Replaying,
  type StoppedMember,
} from './new-cluster.ts';

/**
 * Computes the state of a new cluster whose only member is this server. `changeMachine` is called once the whole log is
 * applied. Nothing changes until the caller runs the returned function, with the requests that were skipped. That also
 * finishes an interrupted attempt.
 */
export async function prepareRecovery(
  member: StoppedMember & { readonly engine: EngineName; readonly prng: Prng },
  replaying: Replaying,
  changeMachine: (stampMs: number) => void,
): Promise<(skips: readonly RequestPosition[]) => Promise<void>> {
  const { identity, store, initial, engine, prng, verdicts } = member;
  const begun = identity.isRecovering ? identity.recovery : null;
  const clusterId = begun === null ? randomHex(prng, 4) : identity.clusterId;
  const plan = begun ?? {
    formerClusterId: identity.clusterId,
    index: lastPosition(member).index + 1,
    // The old cluster may have continued without this server, and its terms must not pass for this one.
    term: initial.hardState.term + 1 + (engine === 'raft' ? prng.below(TERM_STEP_MAX) : 0),
  };
  await prepareState(member, plan, replaying, (stampMs) => {
    changeMachine(stampMs);
    addFormerCluster(store, plan.formerClusterId);
    if (engine !== 'raft') return;
    new Membership(store).restart(clusterId, { ...NO_CONF, voters: [identity.member] });
    expectOthers(new AddressBook(store), serverOf(identity.member));
  });
  return (skipped) => {
    const skips = [...new Set([...(begun?.skips ?? []), ...skipped])];
    try {
      identity.beginRecovery(clusterId, { ...plan, ...(skips.length > 0 && { skips }) });
    } catch (error) {
      if (!hasCode(error, 'ENOSPC') && !hasCode(error, 'EDQUOT')) throw error;
      throw new KvraftError('NO_SPACE', `${messageOf(error)}: free some space and try again`);
    }
    // These verdicts compare the log with that of the old cluster. In the new one, this log is the reference.
    for (const { kind } of verdicts.all) if (excludes(kind)) verdicts.remove(kind);
    return finishRecovery(member);
  };
}

/** Turns the other servers into pending additions, so that they can join at their addresses without `kvraft member add`. */
function expectOthers(addressBook: AddressBook, own: number): void {
  const entries: Record<string, ServerEntry> = {};
  for (const [server, { at, to, copy, voting }] of addressBook.entries) {
    const target = to ?? at;
    const flags = { ...(copy && { copy }), ...(voting && { voting }) };
    if (server === own) entries[server] = { at: at ?? target, ...(voting && flags) };
    else if (target !== null) entries[server] = { at: null, to: target, ...flags };
  }
  addressBook.apply({ record: 'servers', entries });
}
