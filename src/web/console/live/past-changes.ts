import { effect, untracked } from '@preact/signals';
import { ownState } from '../api/cluster.ts';
import { ChangeStream, type Summary } from '../changes/stream.ts';

/** How many versions to look back. */
const VERSIONS = 1_000;
/** The maximum number of past changes to list. */
const LISTED = 100;
/** If no summary arrives within this time, there are no past changes. */
const TIMEOUT_MS = 2_000;

/**
 * Reports the most recent changes that the server still has, so that the Live view does not start empty.
 * Returns a function that cancels the request.
 */
export function replayRecent(prefix: string, onSummary: (summary: Summary) => void): () => void {
  let end: (() => void) | null = null;
  const stop = effect(() => {
    // The cluster state may not have loaded yet.
    const through = ownState.value?.version;
    if (end === null && through !== undefined) end = untracked(() => receive(prefix, through, onSummary));
  });
  return () => {
    stop();
    end?.();
  };
}

function receive(prefix: string, through: number, onSummary: (summary: Summary) => void): () => void {
  if (through === 0) return () => undefined;
  const address = new URL('v1/changes', document.baseURI).href;
  const stream = new ChangeStream(address, { from: Math.max(1, through - VERSIONS), listed: LISTED });
  const end = stream.watch({
    prefix,
    onSummary: (summary) => {
      end();
      onSummary(summary);
    },
    onState: () => undefined,
  });
  setTimeout(end, TIMEOUT_MS);
  return end;
}
