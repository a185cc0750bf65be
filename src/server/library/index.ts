/**
 * A complete Raft replica for your own state machine, and the bare Raft core for applications that bring
 * their own log and network.
 */
export { KvraftError, type ErrorCode, type Outcome } from '../../common/errors.ts';
export { openReplica } from './open-replica.ts';
export type { OpenReplicaOptions, ReplicaAddress } from './options.ts';
export type { Replica, ReplicaEvents, ReplicaStatus } from './replica.ts';
export type { Context, StateMachine } from './state-machine.ts';
export * from '../../replication/raft/index.ts';
