import { signal } from '@preact/signals';

/** Incremented when this page changes keys, which reloads the key list. */
export const ownChanges = signal(0);
