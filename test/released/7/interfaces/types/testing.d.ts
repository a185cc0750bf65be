export {
  startTestCluster,
  TestClientOptions,
  TestCluster,
  TestClusterOptions,
  checkHistory,
  CheckOptions,
  CheckResult,
  History,
  Invocation,
  OperationResult,
  HistoryRecorder,
  RecordedCall,
} from './declarations.js';
