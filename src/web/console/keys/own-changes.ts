import { signal } from '@preact/signals';

/** Counts up when this page has made or deleted keys: lists are then loaded anew. */
export const ownChanges = signal(0);
