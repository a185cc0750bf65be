import { promisify } from 'node:util';
import type { MeasuredParts } from './metrics.ts';

/** The part of the store's size on disk that holds current data and history that has not been compacted. */
export const bytesInUse = ({ store, machine }: Pick<MeasuredParts, 'store' | 'machine'>): number =>
  Math.min(store.bytesOnDisk, store.entryBytesOnDisk + machine.space.bytesInUse);

/** Returns unused disk space to the file system while the server keeps serving. */
export async function defragment({
  store,
  machine,
}: Pick<MeasuredParts, 'store' | 'machine'>): Promise<void> {
  machine.space.defragment();
  do await promisify(store.whenDurable.bind(store))();
  while (machine.space.isDefragmenting);
  await promisify(store.shrink.bind(store))();
}
