/** Redis can have run on a server's volume since its last start. Its files then have writes that no other copy has, unless they show otherwise. */
import { messageOf } from '../../../common/errors.ts';

/** The files that Redis would load from a server's directory. */
export interface RedisFiles {
  /** The names of those that had changed at the start. */
  readonly changed: readonly string[];
  /** Returns null if they have nothing that the files of `Invitation.loaded` lack, and otherwise a clause about them ("they have ..."). */
  differenceFrom(loaded: object | null): Promise<string | null>;
  /** Records that they have nothing to keep. If that `isChosen` by an operator, the same holds for the equal files of replicas. */
  dismiss(isChosen: boolean): Promise<void>;
  /** Makes the next run load them, and replace the data of the whole cluster. */
  choose(): void;
}

export class ChangedFiles {
  /** Null until they have been compared, and empty if they are no obstacle. */
  difference: string | null;
  readonly #files: RedisFiles;
  #compared: { readonly loaded: string; readonly done: Promise<void> } | undefined;

  constructor(files: RedisFiles) {
    this.#files = files;
    this.difference = files.changed.length === 0 ? '' : null;
  }

  /** Reading the files can take minutes, so this does it once for each `loaded`, even if it fails. Never rejects. */
  compareWith(loaded: object | null): Promise<void> {
    const text = JSON.stringify(loaded);
    if (this.difference === '') return Promise.resolve();
    if (this.#compared?.loaded === text) return this.#compared.done;
    const compare = async (): Promise<void> => {
      const difference = await this.#files.differenceFrom(loaded);
      if (difference === null) await this.dismiss(false);
      else if (this.difference !== '') this.difference = difference;
    };
    const done = compare().catch((error: unknown) => {
      if (this.difference !== '') this.difference = `they cannot be compared (${messageOf(error)})`;
    });
    this.#compared = { loaded: text, done };
    return done;
  }

  async dismiss(isChosen: boolean): Promise<void> {
    if (this.difference !== '') await this.#files.dismiss(isChosen);
    this.difference = '';
  }
}
