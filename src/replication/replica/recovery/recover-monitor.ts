import { needFor } from '../../../common/releases.ts';
import type { ViewMachine } from '../../primary-backup/view-machine.ts';
import type { MemberId } from '../../raft/types.ts';
import { applyRelease } from '../members/cluster-release.ts';
import { foundingConf, Membership } from '../members/membership.ts';
import { finishRecovery, prepareState, type StoppedMember } from './new-cluster.ts';

/** The view with which the view service of a recovered server starts. */
export interface FirstView {
  readonly clusterId: string;
  readonly release: number;
  readonly number: number;
  readonly server: MemberId;
  /** The id of the server's data directory. */
  readonly folder: string;
}

/**
 * Gives an empty monitor the state of a view service whose last primary was the recovered server, before its latest
 * start. The rules of succession then allow no other primary. All monitors compute the same state.
 */
export async function recoverMonitor(
  member: StoppedMember<ViewMachine>,
  { clusterId, release, number, server, folder }: FirstView,
): Promise<void> {
  const { identity, store, machine } = member;
  const plan = { formerClusterId: identity.clusterId, index: 1, term: 1 };
  // An empty log has nothing that could fail, and an interrupted monitor must not start as a blank one.
  identity.beginRecovery(clusterId, plan);
  await prepareState(member, plan, { machine, skipsFrom: Infinity }, (stampMs) => {
    new Membership(store).restart(clusterId, foundingConf(identity.foundingServers));
    applyRelease(member, needFor(release), stampMs);
    machine.startAt({ number, primary: { server, folder, boot: 1 }, backup: null });
  });
  await finishRecovery(member);
}
