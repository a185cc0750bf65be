import { NO_MEMBER, type ConfChangeStep, type ConfState, type MemberId } from '../types.ts';

export const isJoint = (conf: ConfState): boolean => conf.votersOutgoing.length > 0;

/** All voters and learners of the configuration. */
export function members(conf: ConfState): Set<MemberId> {
  return new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext]);
}

export const isVoter = (conf: ConfState, member: MemberId): boolean =>
  conf.voters.includes(member) || conf.votersOutgoing.includes(member);

/** The member that is a quorum by itself, or `NO_MEMBER`. */
export const soleVoter = (conf: ConfState): MemberId =>
  conf.voters.length === 1 && !isJoint(conf) ? (conf.voters[0] as MemberId) : NO_MEMBER;

/**
 * Returns the configuration after a change. Adding or removing more than one voter creates a joint
 * configuration (paper §6); one voter is safe in a single step (thesis §4.1), unless `singleStepMax` is 0.
 *
 * Returns null for an invalid change: no steps outside a joint configuration, any step inside one, no voter
 * left, or the removal of an unknown member.
 */
export function applyConfChange(
  conf: ConfState,
  steps: readonly ConfChangeStep[],
  singleStepMax: 0 | 1 = 1,
): ConfState | null {
  if (isJoint(conf)) return steps.length === 0 ? leaveJoint(conf) : null;
  if (steps.length === 0) return null;
  const voters = new Set(conf.voters);
  const learners = new Set(conf.learners);
  for (const { type, member } of steps) {
    const known = voters.delete(member);
    if (!learners.delete(member) && !known && type === 'remove') return null;
    if (type === 'add-voter') voters.add(member);
    if (type === 'add-learner') learners.add(member);
  }
  if (voters.size === 0) return null;
  const changed = conf.voters.filter((voter) => !voters.has(voter)).length;
  const added = [...voters].filter((voter) => !conf.voters.includes(voter)).length;
  if (changed + added <= singleStepMax) {
    return { voters: sorted(voters), votersOutgoing: [], learners: sorted(learners), learnersNext: [] };
  }
  // A demoted voter keeps its vote in the old configuration until the joint configuration ends.
  const demoted = new Set([...learners].filter((member) => conf.voters.includes(member)));
  return {
    voters: sorted(voters),
    votersOutgoing: conf.voters,
    learners: sorted([...learners].filter((member) => !demoted.has(member))),
    learnersNext: sorted(demoted),
  };
}

/** Returns the configuration that follows a joint configuration. */
export function leaveJoint(conf: ConfState): ConfState {
  return {
    voters: conf.voters,
    votersOutgoing: [],
    learners: sorted([...conf.learners, ...conf.learnersNext]),
    learnersNext: [],
  };
}

const sorted = (list: Iterable<MemberId>): MemberId[] => [...new Set(list)].sort((a, b) => a - b);
