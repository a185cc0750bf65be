import { signal } from '@preact/signals';

/** What somebody is about to do something to. */
export type Selection =
  | { readonly kind: 'server'; readonly id: number }
  | { readonly kind: 'link'; readonly from: number; readonly to: number };

export const selected = signal<Selection | null>(null);
