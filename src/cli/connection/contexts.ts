/**
 * A context is a name for a client's directory, such as `clients/admin` from `kvraft init --secure`. A command reads that directory
 * as it would read the variables in its file `environment`, so it works from anywhere.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { hasCode, invalid, messageOf, misconfigured } from '../../common/errors.ts';
import { decodeText } from '../../common/input/text.ts';
import { trimWord } from '../../common/input/words.ts';
import { inHome } from '../../common/own-directories.ts';
import type { Environment } from '../../server/config/fields.ts';
import { DEFAULT_CONFIG, impliedConfig, REDIS_TOKEN_FILE } from '../../operations/config/layout.ts';
import { FILE_VARIABLES, variablesOf, type Context } from '../../operations/config/client-directory.ts';

const LOGIN_VARIABLES = ['KVRAFT_TOKEN', 'KVRAFT_USER', 'KVRAFT_PASSWORD'];

/** The command-line options that select a cluster. */
export interface ClusterOptions {
  readonly servers?: string;
  readonly config?: string;
  readonly context?: string;
}

export interface Contexts {
  readonly current: string | null;
  /** Absolute paths, by name. */
  readonly directories: Readonly<Record<string, string>>;
}

const contextsFile = (): string | null => inHome('.kvraft_contexts');

export function readContexts(): Contexts {
  const file = contextsFile();
  try {
    if (file === null) return { current: null, directories: {} };
    const { current = null, directories } = JSON.parse(
      decodeText(file, readFileSync(file)),
    ) as Partial<Contexts>;
    return { current, directories: { ...directories } };
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return { current: null, directories: {} };
    throw misconfigured(`cannot read ${file} (${messageOf(error)}): delete it, and add the contexts again`);
  }
}

export function writeContexts(contexts: Contexts): void {
  const file = contextsFile();
  if (file === null)
    throw misconfigured('this user has no home directory: set HOME, or pass a directory to --context');
  replaceFile(file, `${JSON.stringify(contexts, null, 2)}\n`, PRIVATE_FILE);
}

/** The client's directory for a path, which can also be a cluster's directory. */
export const clientDirectoryAt = (path: string): string =>
  resolve(existsSync(join(path, 'clients', 'admin')) ? join(path, 'clients', 'admin') : path);

export function checkContextName(name: string): void {
  if (!/^\w[\w.-]*$/.test(name))
    throw invalid('the name of a context consists of letters, digits, dots, hyphens and underscores');
}

/** The contexts with another one, which is the current one if it is the first. */
export function withContext(name: string, path: string): Contexts {
  checkContextName(name);
  const directory = clientDirectoryAt(path);
  variablesOf({ name, directory });
  const { current, directories } = readContexts();
  return { current: current ?? name, directories: { ...directories, [name]: directory } };
}

/** A name with a slash is the path of a directory. Throws for an unknown name. */
export function contextNamed(name: string): Context {
  if (/[/\\]|^\.\.?$/.test(name)) return { name, directory: clientDirectoryAt(name) };
  const { directories } = readContexts();
  if (Object.hasOwn(directories, name)) return { name, directory: directories[name] as string };
  const known = Object.keys(directories).join(', ');
  throw misconfigured(
    `unknown context: ${name}; ${known === '' ? 'add it with kvraft context add' : `there are ${known}`}`,
  );
}

/** Whether the options, the variables or the working directory locate a cluster in another way than by a context. */
export const namesCluster = ({ servers, config }: ClusterOptions, environment: Environment): boolean =>
  (servers ??
    config ??
    environment['KVRAFT_SERVERS'] ??
    environment['KVRAFT_CONFIG'] ??
    impliedConfig(environment) ??
    '') !== '' || existsSync(DEFAULT_CONFIG);

/** The context that `--context` or KVRAFT_CONTEXT names. The variable gives way to `--servers` and `--config`. */
export function namedContext(
  { context, servers, config }: ClusterOptions,
  environment: Environment,
): Context | null {
  const name = context ?? ((servers ?? config) === undefined ? environment['KVRAFT_CONTEXT'] : undefined);
  return name === undefined ? null : contextNamed(name);
}

/** The context that a command uses. The current one applies only if nothing else locates a cluster. */
export function findContext(options: ClusterOptions, environment: Environment): Context | null {
  const named = namedContext(options, environment);
  if (named !== null || namesCluster(options, environment)) return named;
  const { current } = readContexts();
  return current === null ? null : contextNamed(current);
}

/** Returns the configuration file to use, or null if the servers are specified directly or there is no file. */
export function findConfig(options: ClusterOptions, environment: Environment): string | null {
  const { servers, config } = options;
  if (servers !== undefined || config !== undefined) return config ?? null;
  const { KVRAFT_SERVERS = '', KVRAFT_CONFIG = '' } = environment;
  if (KVRAFT_SERVERS !== '' || namedContext(options, environment) !== null) return null;
  if (KVRAFT_CONFIG !== '') return KVRAFT_CONFIG;
  return impliedConfig(environment) ?? (existsSync(DEFAULT_CONFIG) ? DEFAULT_CONFIG : null);
}

/** Adds the token that lies beside the configuration, if there is one. */
function withLocalToken(options: ClusterOptions, environment: Environment): Environment {
  const config = 'KVRAFT_TOKEN' in environment ? null : findConfig(options, environment);
  const file = config === null ? null : join(dirname(config), REDIS_TOKEN_FILE);
  if (file === null || !existsSync(file)) return environment;
  return { ...environment, KVRAFT_TOKEN: trimWord(readFileSync(file, 'utf8')) };
}

/** The variables that locate the cluster and log in. Credentials that were set for other servers are never sent to those of a context. */
export function environmentFor(options: ClusterOptions, environment: Environment): Environment {
  const context = findContext(options, environment);
  if (context === null) return withLocalToken(options, environment);
  const without = (variables: Environment, names: readonly string[]): Environment =>
    Object.fromEntries(Object.entries(variables).filter(([name]) => !names.includes(name)));
  const keepsLogin =
    environment['KVRAFT_SERVERS'] === undefined && LOGIN_VARIABLES.some((name) => name in environment);
  return {
    ...without(environment, [...FILE_VARIABLES, ...(keepsLogin ? [] : LOGIN_VARIABLES)]),
    ...without(variablesOf(context), keepsLogin ? LOGIN_VARIABLES : []),
  };
}
