import { computed } from '@preact/signals';
import { place } from '../shell/address.ts';

/** What parts keys into folders, as it stands in an address. */
export const separators = [
  { value: '%2F', title: '/' },
  { value: '%3A', title: ':' },
  { value: 'none', title: 'None' },
] as const;

export type Separator = (typeof separators)[number]['value'];

/** The one that the reader has chosen. */
export const separator = computed<Separator>(
  () => separators.find(({ value }) => value === place.value.fields['by'])?.value ?? '%2F',
);

/** Where a folder ends in what keys begin with: that of `app/us` ends behind the slash. */
export const folderEnd = (prefix: string, by: Separator): number => {
  const last = by === 'none' ? -1 : prefix.lastIndexOf(by);
  return last === -1 ? 0 : last + by.length;
};
