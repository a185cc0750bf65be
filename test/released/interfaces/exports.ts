import { entriesOf } from './flat-declarations.ts';
import type { Interface } from './interface.ts';

/** The run-time exports of each entry point, with their `typeof`. */
export const exportedNames: Interface<string> = {
  name: 'exports',
  users: 'programs that import the package',
  requests: ({ build }) => [...entriesOf(build).keys()],
  open: ({ build }) => ({
    async answer(entry) {
      const file = entriesOf(build).get(entry)?.default;
      if (file === undefined) return null;
      const names = Object.entries((await import(file)) as object).map(([name, value]) => [
        name,
        typeof value,
      ]);
      return Object.fromEntries(names) as object;
    },
  }),
};
