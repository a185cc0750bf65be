import { checkHistory, type HistoryRecorder } from '#dist/verification/linearizability/index.js';

const STEPS_MAX = 20_000_000;

/** Throws unless what all clients saw together is linearizable. */
export function checkRecorded(recorder: HistoryRecorder): void {
  const { verdict, keys } = checkHistory(recorder.history(), { stepsMax: STEPS_MAX });
  if (verdict === 'ok') return;
  if (verdict === 'unknown') throw new Error('whether the history is linearizable was not decided');
  const illegal = keys.find((key) => key.verdict === 'illegal');
  throw new Error(`the history is not linearizable: key ${illegal?.key}, ${illegal?.blocked?.reason}`);
}
