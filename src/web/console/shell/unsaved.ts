import { computed, signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';

/** Parts of the page with text that somebody has typed, and that is nowhere else. */
const holders = signal<ReadonlySet<symbol>>(new Set());

export const isUnsaved = computed(() => holders.value.size > 0);

/** What the reader wants to do, and would lose his text by; null: nothing. */
export const leaving = signal<{ readonly go: () => void; readonly stay: () => void } | null>(null);

/** Has the reader asked before what he typed here is lost, as long as `has` holds. */
export function useUnsaved(has: boolean): void {
  useLayoutEffect(() => {
    if (!has) return;
    const holder = Symbol('text');
    holders.value = new Set([...holders.peek(), holder]);
    return () => {
      holders.value = new Set([...holders.peek()].filter((other) => other !== holder));
    };
  }, [has]);
}

/** Does `go`: where text would be lost, only once the reader has agreed, else `stay`. */
export function leave(go: () => void, stay: () => void = () => undefined): void {
  if (isUnsaved.peek()) leaving.value = { go, stay };
  else go();
}

/** The reader has decided. */
export function decide(isGoing: boolean): void {
  const wish = leaving.peek();
  leaving.value = null;
  if (isGoing) holders.value = new Set();
  if (isGoing) wish?.go();
  else wish?.stay();
}

// The browser asks in words of its own.
addEventListener('beforeunload', (event) => {
  if (isUnsaved.peek()) event.preventDefault();
});
