import { commandsOf } from '../load-commands.ts';
import { run } from '../run.ts';
import { accessCommands, clientCommands } from './client-commands.ts';

await run(process.argv, {
  description: 'Client for a kvraft cluster. To run servers, install the kvraft package.',
  firstSteps: [
    'export KVRAFT_SERVERS=localhost:8000   select the cluster',
    'kvraft put greeting hello              write a key',
    'kvraft get greeting                    read it',
  ],
  loadCommands: commandsOf({ 'Data:': clientCommands, 'Users:': accessCommands }),
});
