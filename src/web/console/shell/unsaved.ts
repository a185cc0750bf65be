import { computed, signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';

/** The components that currently have unsaved text. */
const holders = signal<ReadonlySet<symbol>>(new Set());

export const isUnsaved = computed(() => holders.value.size > 0);

/** The navigation that is waiting for confirmation, or null. */
export const leaving = signal<{ readonly go: () => void; readonly stay: () => void } | null>(null);

/**
 * While `has` is true, leaving requires the user's confirmation. Returns a function like `leave` for closing only
 * this component, which leaves the text of the others protected.
 */
export function useUnsaved(has: boolean): (close: () => void) => void {
  useLayoutEffect(() => {
    if (!has) return;
    const holder = Symbol('text');
    holders.value = new Set([...holders.peek(), holder]);
    return () => {
      holders.value = new Set([...holders.peek()].filter((other) => other !== holder));
    };
  }, [has]);
  return (close) => {
    if (has) leaving.value = { go: close, stay: () => undefined };
    else close();
  };
}

/** Calls `go`. If there is unsaved text, asks first, and calls `stay` if the user declines. */
export function leave(go: () => void, stay: () => void = () => undefined): void {
  if (!isUnsaved.peek()) return go();
  const discard = (): void => {
    holders.value = new Set();
    go();
  };
  leaving.value = { go: discard, stay };
}

/** Completes or cancels the pending navigation. */
export function decide(isGoing: boolean): void {
  const pending = leaving.peek();
  leaving.value = null;
  if (isGoing) pending?.go();
  else pending?.stay();
}

// The browser shows its own confirmation prompt.
addEventListener('beforeunload', (event) => {
  if (isUnsaved.peek()) event.preventDefault();
});
