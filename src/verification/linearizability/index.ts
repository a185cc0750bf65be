export * from './checker.ts';
export { drawInvocation } from './draw-invocation.ts';
export { HistoryReader, formatHistory, parseHistory } from './history-json.ts';
export * from './history.ts';
export { isRead } from './kinds.ts';
export { HistoryRecorder, type RecordedCall } from './recorder.ts';
export { reportHtml } from './report-html.ts';
export { answersOf, mayChange, takenBranch, transactionOf } from './transactions.ts';
export { clientName, showText, textOfBytes, type Text } from './text.ts';
