import { join } from 'node:path';
import { DeclarationFiles } from './declaration-files.ts';
import { setOf, type Interface } from './interface.ts';

/**
 * The monitor fields of `kvraft status --json`. They come from the type declaration, because this cluster has
 * no monitors.
 */
export const monitorStatus: Interface<string> = {
  name: 'monitor-status',
  users: 'scripts that read the status of monitors',
  requests: () => ['MonitorStatus'],
  open: ({ build }) => ({
    answer(name) {
      const file = join(build, 'dist', 'server', 'status', 'status.d.ts');
      const files = new DeclarationFiles();
      return setOf(files.fieldsOf(files.resolve(file, name) ?? { file, name }));
    },
  }),
};
