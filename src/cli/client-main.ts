import { commandsOf } from './registry/load-commands.ts';
import { run } from './registry/run.ts';
import { accessCommands, backupCommands, clientTools, keyCommands } from './registry/client-commands.ts';

await run(process.argv, {
  description:
    'Client for a kvraft cluster. To run servers, install the kvraft package.\nStart with kvraft put greeting hello --servers localhost:8000.',
  loadCommands: commandsOf({
    'Keys:': keyCommands,
    'Backup and migration:': backupCommands,
    'Access control:': accessCommands,
    'Tools:': clientTools,
  }),
});
