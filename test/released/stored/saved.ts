import type { SavedBackup, SavedFeatures } from './features.ts';
import type { ClusterContents } from './folders.ts';
import type { SavedConfig } from './served.ts';

interface About {
  /** How it came to be. */
  readonly about: string;
}

/** The JSON file beside an archive of data folders. */
export interface SavedFolders extends ClusterContents, About {
  readonly config: SavedConfig;
}

/** The JSON file beside an archive, by what is in it: data folders, a backup, an export, or histories. */
export type Saved =
  | SavedFolders
  | (About & (SavedFeatures | SavedBackup | { readonly entries: object } | { readonly histories: object }));
