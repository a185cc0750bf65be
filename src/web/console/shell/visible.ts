import { effect, signal, untracked } from '@preact/signals';

/** Whether somebody looks at the page: if not, it asks for nothing. */
export const isVisible = signal(document.visibilityState === 'visible');

document.addEventListener('visibilitychange', () => {
  isVisible.value = document.visibilityState === 'visible';
});

/** Calls `ask`, and again so long after it is done, as long as somebody looks. What it gives back ends that. */
export function whileVisible(
  pauseMs: number | (() => number),
  ask: (signal: AbortSignal) => Promise<void>,
): () => void {
  return effect(() => {
    if (!isVisible.value) return;
    const end = new AbortController();
    untracked(() => void repeat(pauseMs, ask, end.signal));
    return () => end.abort();
  });
}

async function repeat(
  pauseMs: number | (() => number),
  ask: (signal: AbortSignal) => Promise<void>,
  end: AbortSignal,
): Promise<void> {
  while (!end.aborted) {
    await ask(end);
    await new Promise((resolve) => setTimeout(resolve, typeof pauseMs === 'number' ? pauseMs : pauseMs()));
  }
}

/** The time, for texts that say how long ago something was. */
export const now = signal(Date.now());

whileVisible(1_000, () => {
  now.value = Date.now();
  return Promise.resolve();
});
