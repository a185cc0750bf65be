import { effect, untracked } from '@preact/signals';
import { ownState } from '../api/cluster.ts';
import { ChangeStream, type Summary } from '../changes/stream.ts';

/** So far back it is looked for changes, by their versions. */
const VERSIONS = 1_000;
/** So many of them are told. */
const LISTED = 100;
/** After so long, none will come. */
const PATIENCE_MS = 2_000;

/**
 * Tells what has changed last before somebody came, as far as the server still knows it: else a page about changes would begin empty,
 * and leave open which key was changed last. Gives back what ends it.
 */
export function hearPast(prefix: string, tell: (summary: Summary) => void): () => void {
  let end: (() => void) | null = null;
  const stop = effect(() => {
    // The page may not know the cluster yet.
    const through = ownState.value?.version;
    if (end === null && through !== undefined) end = untracked(() => hear(prefix, through, tell));
  });
  return () => {
    stop();
    end?.();
  };
}

function hear(prefix: string, through: number, tell: (summary: Summary) => void): () => void {
  if (through === 0) return () => undefined;
  const address = new URL('v1/changes', document.baseURI).href;
  const stream = new ChangeStream(address, { from: Math.max(1, through - VERSIONS), listed: LISTED });
  const end = stream.watch({
    prefix,
    tell: (summary) => {
      end();
      tell(summary);
    },
    turn: () => undefined,
  });
  setTimeout(end, PATIENCE_MS);
  return end;
}
