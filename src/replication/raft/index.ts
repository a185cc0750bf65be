/** The Raft core as a library. It does no I/O, reads no clock, and takes its randomness from the caller. */
export { createPrng, type Prng } from '../../base/prng.ts';
export { RawNode, type PeerProgress } from './raw-node.ts';
export type { Ready } from './ready.ts';
export {
  defaultTuning,
  emptyState,
  type InitialState,
  type RaftConfig,
  type Refusal,
  type Tuning,
} from './config.ts';
export { describeMessage, describeReady } from './describe.ts';
export * from './types.ts';
