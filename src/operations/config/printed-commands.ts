/** Builds the commands that kvraft suggests, so that they can be pasted into a POSIX shell. */
import { shellWord } from '../../base/shell-word.ts';
import { DEFAULT_CONFIG } from './layout.ts';

/** The option, with a leading space, that another command needs to find this configuration file. */
export const configText = (file: string): string =>
  file === DEFAULT_CONFIG ? '' : ` --config ${shellWord(file)}`;

/** Assignments to put before a command, each followed by a space. */
export const variablesText = (variables: Readonly<Record<string, string>>): string =>
  Object.entries(variables)
    .map(([name, value]) => `${name}=${shellWord(value)} `)
    .join('');
