/** Reads a bundle: the directory of a server or of the backup, as `kvraft init` or `kvraft member replace` wrote it. */
import { spawnSync } from 'node:child_process';
import {
  closeSync,
  constants,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { invalid, messageOf } from '../../common/errors.ts';
import { decodeLeniently } from '../../common/input/text.ts';
import { parseVariables } from '../../common/input/variables.ts';
import { temporaryDirectory } from '../../common/own-directories.ts';
import { parseConfig } from '../../server/config/config.ts';
import { createFile } from '../../base/replace-file.ts';
import { ownId } from '../config/own-id.ts';
import type { Files } from '../config/new-config.ts';
import { ADOPTION_FILE, parseAdoption, type Adoption } from './adoption-file.ts';
import { BACKUP_UNIT, idInUnit, installationOf, SERVER_UNIT } from './installation.ts';

const UNIT_FILE = /^(kvraft(?:-\d+|-backup)?)\.service$/;

export interface Bundle {
  /** The name of its unit. */
  readonly name: string;
  /** Null for the backup. */
  readonly serverId: number | null;
  /** True if the bundle is the directory into which it is installed. */
  readonly isInPlace: boolean;
  /** All files but the unit and the `adoption`. */
  readonly files: Files;
  /** Absent for an archive. */
  readonly directory?: string;
  readonly adoption?: Adoption;
}

/** `source` is a directory, a tar archive, or the bytes of an archive from standard input. */
export function readBundle(source: string | Buffer, id: number | undefined): Bundle {
  const isPath = typeof source === 'string';
  if (isPath && statSync(source).isDirectory())
    return { ...bundleOf(filesIn(source), source, id), directory: resolve(source) };
  const what = isPath ? source : 'standard input';
  const scratch = mkdtempSync(join(temporaryDirectory(), 'kvraft-'));
  try {
    const archive = isPath ? source : join(scratch, 'archive');
    if (!isPath) createFile(archive, source);
    let directory = join(scratch, 'bundle');
    mkdirSync(directory);
    const { status, stderr, error } = spawnSync('tar', ['-xf', archive, '--no-same-owner', '-C', directory]);
    if (status !== 0)
      throw invalid(
        `${what} is not a complete tar archive: ${error === undefined ? String(stderr).trim() : messageOf(error)}`,
      );
    if (isCut(readFileSync(archive)))
      throw invalid(`${what} is not a complete tar archive: its end is missing`);
    // The archive can have the directory itself, below any path.
    for (
      let names = visibleIn(directory);
      names.length === 1 && lstatSync(join(directory, names[0] ?? '')).isDirectory();
      names = visibleIn(directory)
    )
      directory = join(directory, names[0] ?? '');
    return bundleOf(ownFilesIn(directory), what, id);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** tar accepts an archive that is cut between two files, which lacks the two empty blocks at the end. */
const isCut = (archive: Buffer): boolean =>
  archive.toString('latin1', 257, 262) === 'ustar' && archive.subarray(-1_024).some((byte) => byte !== 0);

/** Leaves out hidden files, such as those that tar adds on macOS. */
const visibleIn = (directory: string): string[] =>
  readdirSync(directory).filter((name) => !name.startsWith('.'));

/** One character per byte, because an operator may have added files of any kind. */
const filesIn = (directory: string, followsLinks = true): Files =>
  Object.fromEntries(
    visibleIn(directory)
      .filter((name) => (followsLinks ? statSync : lstatSync)(join(directory, name)).isFile())
      .map((name) => {
        const file = openSync(join(directory, name), followsLinks ? 'r' : constants.O_NOFOLLOW);
        try {
          return [name, readFileSync(file, 'latin1')];
        } finally {
          closeSync(file);
        }
      }),
  );

/** Leaves out links. */
export const ownFilesIn = (directory: string): Files => filesIn(directory, false);

/** Decodes a text file of a bundle. It is empty if there is none. */
export const textIn = (files: Files, name: string): string =>
  decodeLeniently(name, Buffer.from(files[name] ?? '', 'latin1'));

function bundleOf(all: Files, what: string, given: number | undefined): Bundle {
  const names = Object.keys(all).flatMap((file) => UNIT_FILE.exec(file)?.[1] ?? []);
  const inPlace = names.find((each) => resolve(what) === installationOf(each).directory);
  const name = inPlace ?? names[0] ?? SERVER_UNIT;
  const files = Object.fromEntries(
    Object.entries(all).filter(([file]) => !file.endsWith('.service') && file !== ADOPTION_FILE),
  );
  const isInPlace = resolve(what) === installationOf(name).directory;
  if ('ca.key' in files) throw invalid(`${what} has the key of the CA, which must stay off the servers`);
  if (name === BACKUP_UNIT && 'environment' in files) return { name, serverId: null, files, isInPlace };
  if (!('config.json' in files))
    throw invalid(
      `${what} is not a bundle: pass one directory, such as kvraft-cluster/server-0 or kvraft-cluster/clients/backup`,
    );
  const { servers } = parseConfig(textIn(files, 'config.json'), join(what, 'config.json'));
  const { KVRAFT_ID = idInUnit(all[`${name}.service`] ?? '') } = parseVariables(textIn(files, 'environment'));
  const serverId = given ?? ownId('server', servers, { KVRAFT_ID });
  if (servers.some((server) => server.id === serverId))
    return {
      name,
      serverId,
      files,
      isInPlace,
      ...(ADOPTION_FILE in all && { adoption: parseAdoption(textIn(all, ADOPTION_FILE), what) }),
    };
  throw invalid(
    `the configuration in ${what} has no server ${serverId}: it may have been removed from the cluster`,
  );
}
