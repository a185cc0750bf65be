import { signal } from '@preact/signals';

/** The server or link whose menu is open. */
export type Selection =
  | { readonly kind: 'server'; readonly id: number }
  | { readonly kind: 'link'; readonly from: number; readonly to: number };

export const selected = signal<Selection | null>(null);
