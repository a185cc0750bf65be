export {
  startTestCluster,
  type TestClientOptions,
  type TestCluster,
  type TestClusterOptions,
} from './cluster.ts';
export { checkHistory, type CheckOptions, type CheckResult } from '../linearizability/checker.ts';
export type { History, Invocation, OperationResult } from '../linearizability/history.ts';
export { HistoryRecorder, type RecordedCall } from '../linearizability/recorder.ts';
