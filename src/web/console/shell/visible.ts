import { effect, signal, untracked } from '@preact/signals';

/** True while the page is visible. Hidden pages do not poll. */
export const isVisible = signal(document.visibilityState === 'visible');

document.addEventListener('visibilitychange', () => {
  isVisible.value = document.visibilityState === 'visible';
});

/** Calls `poll` repeatedly, with a pause after each call, while the page is visible. Returns a stop function. */
export function whileVisible(
  pauseMs: number | (() => number),
  poll: (signal: AbortSignal) => Promise<void>,
): () => void {
  return effect(() => {
    if (!isVisible.value) return;
    const end = new AbortController();
    untracked(() => void repeat(pauseMs, poll, end.signal));
    return () => end.abort();
  });
}

async function repeat(
  pauseMs: number | (() => number),
  poll: (signal: AbortSignal) => Promise<void>,
  end: AbortSignal,
): Promise<void> {
  while (!end.aborted) {
    await poll(end);
    await new Promise((resolve) => setTimeout(resolve, typeof pauseMs === 'number' ? pauseMs : pauseMs()));
  }
}

/** The current time, updated every second, for relative timestamps. */
export const now = signal(Date.now());

whileVisible(1_000, () => {
  now.value = Date.now();
  return Promise.resolve();
});
