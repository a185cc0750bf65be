/** The bits of a key's marks that give the type of a Redis collection, in records and in RPC replies. */
import { collectionTypes, type CollectionType } from './collections/commands.ts';

const TYPE_SHIFT = 2;
export const TYPE_BITS = 7 << TYPE_SHIFT;

/** The type of a string that is stored in pages. It appears only in records. */
export const PAGED_STRING_MARKS = 6 << TYPE_SHIFT;

/** The type of a hash in which a field has an expiry time. It appears only in records. */
export const EXPIRING_HASH_MARKS = 7 << TYPE_SHIFT;

export const marksOfType = (type: CollectionType): number =>
  (collectionTypes.indexOf(type) + 1) << TYPE_SHIFT;

const TYPES = [undefined, ...collectionTypes, undefined, 'hash'] as const;

/** Undefined for a string. */
export const typeOfMarks = (marks: number): CollectionType | undefined =>
  TYPES[(marks & TYPE_BITS) >> TYPE_SHIFT];
