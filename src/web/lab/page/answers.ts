import type { IconName } from '../../ui/index.ts';
import type { Request } from './recording.ts';

const faults: Readonly<Record<string, string>> = {
  TIMEOUT: 'no answer in time',
  NO_ANSWER: 'no answer in time',
  CONNECTION_LOST: 'connection lost',
  REFUSED: 'nobody there',
  NO_SPACE: 'disk is full',
};

/** Random worlds tell no more. */
const outcomes = { ok: 'done', failed: 'not done', unknown: 'no answer' } as const;

/** What a client was answered up to that moment, in words; null: it waits. */
export function answerOf(
  { answer }: Request,
  ms: number,
): { readonly outcome: 'ok' | 'failed' | 'unknown'; readonly text: string; readonly icon: IconName } | null {
  if (answer === null || answer.atMs > ms) return null;
  const { outcome, text } = answer;
  return {
    outcome,
    text: faults[text] ?? (text || outcomes[outcome]),
    icon: outcome === 'ok' ? 'check' : 'close',
  };
}
