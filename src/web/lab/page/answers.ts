import type { IconName } from '../../ui/index.ts';
import type { Request } from './recording.ts';

const faults: Readonly<Record<string, string>> = {
  TIMEOUT: 'timed out',
  NO_ANSWER: 'timed out',
  CONNECTION_LOST: 'connection lost',
  REFUSED: 'connection refused',
  NO_SPACE: 'disk full',
};

/** Fallback labels for random simulations, which report only the outcome. */
const outcomes = { ok: 'done', failed: 'failed', unknown: 'no response' } as const;

/** Describes the response to a request at the given time, or returns null if it is still pending. */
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
