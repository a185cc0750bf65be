/** Builds the commands that kvraft suggests, so that they can be pasted into a POSIX shell. */
import type { ServerOptions } from '../../cli/connection/servers.ts';
import { DEFAULT_CONFIG } from './layout.ts';

/** Quotes a word if the shell would otherwise interpret it. */
export const shellWord = (word: string): string =>
  /^[\w./:@%+=,-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;

/** The option, with a leading space, that another command needs to find this configuration file. */
export const configText = (file: string): string =>
  file === DEFAULT_CONFIG ? '' : ` --config ${shellWord(file)}`;

/** The options, each with a leading space, that another command needs to reach the same cluster as this one. */
export const clusterOptionsText = ({ servers, config, context, ca, cert, key }: ServerOptions): string =>
  Object.entries({ servers, config, context, ca, cert, key })
    .map(([name, value]) => (value === undefined ? '' : ` --${name} ${shellWord(value)}`))
    .join('');

/** Assignments to put before a command, each followed by a space. */
export const variablesText = (variables: Readonly<Record<string, string>>): string =>
  Object.entries(variables)
    .map(([name, value]) => `${name}=${shellWord(value)} `)
    .join('');
