import type { SavedBackups } from './backups.ts';
import type { SavedState } from './cluster-state.ts';
import type { SavedCollections, SavedCopies } from './collections.ts';
import type { SavedBackup, SavedFeatures } from './features.ts';
import type { ClusterContents } from './folders.ts';
import type { SavedReplicaSet, SavedVolume } from './redis-volume.ts';
import type { SavedConfig } from './served.ts';

interface About {
  /** How the archive was produced. */
  readonly about: string;
}

/** The JSON file that describes an archive of data directories. */
export interface SavedFolders extends ClusterContents, About {
  readonly config: SavedConfig;
}

/** The JSON file that describes an archive of data directories, a backup, an export or histories. */
export type Saved =
  | SavedFolders
  | (About &
      (
        | SavedFeatures
        | SavedBackup
        | SavedCollections
        | SavedCopies
        | SavedState
        | SavedBackups
        | SavedVolume
        | SavedReplicaSet
        | { readonly entries: object }
        | { readonly histories: object }
      ));
