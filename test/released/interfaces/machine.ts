import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setOf, type Interface } from './interface.ts';
import type { Role } from './subject.ts';

/** What an operator does on the machine of a cluster. Paths are relative to the directory of its configuration. */
export type Action =
  | { readonly mkdir: string }
  | { readonly write: string; readonly json: object }
  /** Returns the names of the files below a directory. */
  | { readonly list: string }
  /** Returns the names of the variables in an environment file. */
  | { readonly variables: string }
  | { readonly kill: Role }
  /** Restarts the servers with these additional settings, without waiting until they serve. */
  | { readonly restart: object };

/** Only for the steps of other interfaces. */
export const machine: Interface<Action> = {
  name: 'machine',
  users: 'operators',
  requests: () => [],
  open: (subject) => ({
    async answer(action) {
      const { cluster } = subject;
      const pathOf = (name: string): string => join(cluster.folder, name);
      if ('list' in action) return setOf(filesIn(pathOf(action.list)));
      if ('variables' in action)
        return setOf(readFileSync(pathOf(action.variables), 'utf8').match(/^\w+(?==)/gm) ?? []);
      if ('mkdir' in action) mkdirSync(pathOf(action.mkdir));
      else if ('write' in action) writeFileSync(pathOf(action.write), JSON.stringify(action.json));
      else if ('kill' in action) await cluster.kill('SIGKILL', subject.server(action.kill).id);
      else {
        await cluster.kill('SIGKILL', ...cluster.running);
        for (const id of cluster.ids) cluster.configure(id, action.restart);
        cluster.startAll();
      }
      return null;
    },
  }),
};

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(directory, name)).isFile())
    .toSorted();
