/** The ids of the clusters that a recovered cluster replaces. They are replicated, so that every member can report them. */
import { namespaces, type StateStorage } from '../../../storage/store/store.ts';

const KEY = `${namespaces.replica}former`;
const IDS_MAX = 16;

/** Oldest first. Empty unless the cluster was recovered. */
export function formerClusterIds(storage: StateStorage): readonly string[] {
  const bytes = storage.get(KEY);
  return bytes === undefined ? [] : (JSON.parse(Buffer.from(bytes).toString('utf8')) as string[]);
}

export function addFormerCluster(storage: StateStorage, clusterId: string): void {
  const ids = [...formerClusterIds(storage), clusterId].slice(-IDS_MAX);
  storage.put(KEY, Buffer.from(JSON.stringify(ids), 'utf8'));
}
