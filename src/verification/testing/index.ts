export {
  startTestCluster,
  type TestClientOptions,
  type TestCluster,
  type TestClusterOptions,
} from './cluster.ts';
export {
  checkHistory,
  type CheckOptions,
  type CheckResult,
} from '../verification/linearizability/checker.ts';
export type { History, Invocation, OperationResult } from '../verification/linearizability/history.ts';
export { HistoryRecorder, type RecordedCall } from '../verification/linearizability/recorder.ts';
