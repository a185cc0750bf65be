import { checkHistory, type HistoryRecorder } from '#dist/verification/linearizability/index.js';

const STEPS_MAX = 20_000_000;

/** Throws unless the combined history of all clients is linearizable. */
export function checkRecorded(recorder: HistoryRecorder): void {
  const { verdict, keys } = checkHistory(recorder.history(), { stepsMax: STEPS_MAX });
  if (verdict === 'ok') return;
  if (verdict === 'unknown') throw new Error('the linearizability check was inconclusive');
  const illegal = keys.find((key) => key.verdict === 'illegal');
  throw new Error(`the history is not linearizable: key ${illegal?.key}, ${illegal?.blocked?.reason}`);
}
