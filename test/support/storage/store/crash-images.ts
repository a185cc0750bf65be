import fs from 'node:fs';
import path from 'node:path';
import type { Trial } from '../../verification/fault-injection.ts';

/**
 * From now on, copies the store in the trial's subdirectory `name` before each step, as a power failure would leave it:
 * the files of the state lose whatever has not been synced. Returns the growing list of copies, with their steps.
 */
export function takeCrashImages(
  trial: Trial,
  name: string,
): { readonly step: string; readonly name: string }[] {
  const images: { step: string; name: string }[] = [];
  const stateFiles = (store: string): string[] =>
    fs
      .readdirSync(`${trial.folder}/${store}`, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.includes('/files/'));
  const sizeOf = (file: string): number =>
    fs.statSync(`${trial.folder}/${file}`, { throwIfNoEntry: false })?.size ?? 0;
  const syncedBytes = new Map(stateFiles(name).map((file) => [`${name}/${file}`, sizeOf(`${name}/${file}`)]));
  let isCopying = false;
  const take = (step: string): void => {
    if (isCopying || !step.includes(` ${name}/`)) return;
    isCopying = true;
    const image = `image-${images.length}`;
    images.push({ step, name: image });
    trial.unobserved(() => {
      const filter = (file: string): boolean => path.basename(file) !== 'lock.mdb';
      fs.cpSync(`${trial.folder}/${name}`, `${trial.folder}/${image}`, { recursive: true, filter });
      for (const file of stateFiles(image))
        fs.truncateSync(`${trial.folder}/${image}/${file}`, syncedBytes.get(`${name}/${file}`) ?? 0);
    });
    isCopying = false;
  };
  const [step, syncStep] = [trial.step.bind(trial), trial.syncStep.bind(trial)];
  trial.syncStep = (label) => {
    if (!label.startsWith('readSync')) take(label);
    syncStep(label);
  };
  trial.step = (label, start, fail) => {
    take(label);
    const synced = /^fdatasync (.*)/.exec(label)?.[1];
    if (synced === undefined) return step(label, start, fail);
    const bytes = sizeOf(synced);
    const startSync: typeof start = (finish) =>
      start((deliver) => {
        syncedBytes.set(synced, bytes);
        finish(deliver);
      });
    step(label, startSync, fail);
  };
  return images;
}
