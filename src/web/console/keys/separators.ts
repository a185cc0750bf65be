import { computed } from '@preact/signals';
import { route } from '../shell/route.ts';

/** The folder separators, as encoded in the URL. */
export const separators = [
  { value: '%2F', title: '/' },
  { value: '%3A', title: ':' },
  { value: 'none', title: 'None' },
] as const;

export type Separator = (typeof separators)[number]['value'];

/** The separator that the user has chosen. */
export const separator = computed<Separator>(
  () => separators.find(({ value }) => value === route.value.fields['by'])?.value ?? '%2F',
);

/** The length of the folder part of a prefix. In `app/us`, the folder ends after the slash. */
export const folderEnd = (prefix: string, by: Separator): number => {
  const last = by === 'none' ? -1 : prefix.lastIndexOf(by);
  return last === -1 ? 0 : last + by.length;
};
