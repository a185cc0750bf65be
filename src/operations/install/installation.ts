/** Where `kvraft install` puts a server or the backup. */
import { existsSync, readFileSync } from 'node:fs';
import { parseVariables } from '../../common/input/variables.ts';
import { readConfig } from '../../server/config/config.ts';
import { propertiesOf, variablesOfUnit } from './system.ts';
import type { Environment } from '../../server/config/fields.ts';

export const SERVER_UNIT = 'kvraft';
export const BACKUP_UNIT = 'kvraft-backup';

export interface Installation {
  /** The name of the unit, and of its user and group. */
  readonly name: string;
  /** The directory with the configuration, the keys and the unit. */
  readonly directory: string;
  readonly unitFile: string;
  /** The name of the directory in /var/lib. */
  readonly state: string;
}

export const installationOf = (name: string): Installation => ({
  name,
  directory: `/etc/${name}`,
  unitFile: `/etc/${name}/${name}.service`,
  state: name === BACKUP_UNIT ? 'kvraft-backups' : name,
});

/** The server's ID in a unit of release 4, whose directory has no file `environment`. */
export const idInUnit = (unit: string): string | undefined =>
  /^ExecStart=.* kvraft server (\d+) /m.exec(unit)?.[1];

const textOf = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');

/** The variables with which the unit runs its server. */
export function unitVariables({ name, directory, unitFile, state }: Installation): Record<string, string> {
  const id = idInUnit(textOf(unitFile));
  return {
    KVRAFT_PATH: `/var/lib/${state}`,
    ...(id !== undefined && { KVRAFT_ID: id }),
    ...variablesOfUnit(name),
    ...parseVariables(textOf(`${directory}/environment`)),
  };
}

/** The settings in a server's unit that is about to be replaced, and the path of its data, as far as the new unit would lose them. */
export function variablesToKeep(installation: Installation): Record<string, string> {
  const { name, directory, state } = installation;
  const unit = textOf(propertiesOf(name)['FragmentPath'] ?? '');
  const file = `${directory}/config.json`;
  if (unit === '' || !existsSync(file)) return {};
  const [assigned, kept] = [variablesOfUnit(name), parseVariables(textOf(`${directory}/environment`))];
  const { path } = readConfig(file, { environment: { ...assigned, ...kept } });
  const isElsewhere = path !== `/var/lib/${state}` && existsSync(path);
  const isLost = (variable: string, value: string): boolean =>
    variable === 'KVRAFT_PATH'
      ? isElsewhere && (unit.includes(value) || !(variable in assigned))
      : variable.startsWith('KVRAFT_') && unit.includes(`${variable}=`);
  return Object.fromEntries(
    Object.entries({ ...assigned, KVRAFT_PATH: path }).filter(
      ([variable, value]) => !(variable in kept) && isLost(variable, value),
    ),
  );
}

/**
 * The configuration and variables for a command that works on this machine's server. If `file` is a default that does not exist,
 * they are those of the installed server.
 */
export function localServer(
  file: string,
  isDefault: boolean,
): { readonly file: string; readonly environment: Environment } {
  const installation = installationOf(SERVER_UNIT);
  const installed = `${installation.directory}/config.json`;
  if (!isDefault || existsSync(file) || !existsSync(installed)) return { file, environment: process.env };
  return { file: installed, environment: { ...unitVariables(installation), ...process.env } };
}
