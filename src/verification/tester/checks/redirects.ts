import type { Check } from '../check.ts';
import { CheckFailure, expectAnswer, expectThat } from '../failure.ts';
import { showReply } from '../reply.ts';
import { casRequest, deleteRequest, getmRequest, getRequest, setRequest } from '../request.ts';
import type { Server, System } from '../system.ts';

/** The requests that a follower must redirect. */
const requests = (key: string): [string, Buffer][] => [
  ['get', getRequest(key)],
  ['getm', getmRequest(key)],
  ['set', setRequest(key, 'x')],
  ['cas', casRequest(key, 1n, 'x')],
  ['delete', deleteRequest(key)],
];

/** Runs `body` with the current leader, and retries if it fails after a leader change. */
async function underOneLeader(
  system: System,
  body: (leader: Server, others: readonly Server[]) => Promise<void>,
): Promise<void> {
  for (let tries = 1; ; tries++) {
    const leader = await system.leader();
    try {
      return await body(
        leader,
        system.upServers.filter((server) => server !== leader),
      );
    } catch (error) {
      const isSame = (await system.leader()) === leader;
      if (isSame || tries === 5 || !(error instanceof CheckFailure)) throw error;
    }
  }
}

const redirecting: Pick<Check, 'dialects' | 'serversMin'> = {
  dialects: ({ redirect }) => redirect !== null,
  serversMin: 2,
};

export const redirectChecks: readonly Check[] = [
  {
    name: 'redirect/names-leader',
    about: 'followers redirect every request, including reads, to the leader',
    ...redirecting,
    run: (system) =>
      underOneLeader(system, async (leader, others) => {
        for (const server of others) {
          for (const [name, request] of requests(system.key())) {
            const answer = await system.ask(server, request);
            const asked = `${name} on server ${server.id} while server ${leader.id} is the leader`;
            expectThat(answer.kind === 'redirect', `${asked}: expected a redirect, got ${showReply(answer)}`);
            expectThat(system.redirectTarget(answer) === leader, `${asked}: got ${showReply(answer)}`);
          }
        }
      }),
  },
  {
    name: 'redirect/no-loop',
    about: 'following redirects from any server leads to one that handles the request',
    ...redirecting,
    async run(system) {
      for (const first of system.upServers) {
        await system.until(`redirects from server ${first.id} reach the leader`, async () => {
          let server = first;
          for (let hops = 0; hops < system.servers.length; hops++) {
            const answer = await system.ask(server, getRequest(system.key()));
            if (answer.kind !== 'redirect') {
              expectAnswer('get after a redirect', answer, 'not-found');
              return true;
            }
            server = system.redirectTarget(answer);
          }
          return false;
        });
      }
    },
  },
  {
    name: 'redirect/not-done',
    about: 'a redirected write is not executed',
    ...redirecting,
    run: (system) =>
      underOneLeader(system, async (leader, others) => {
        const kept = system.key();
        const version = await system.client(leader).set(kept, 'kept');
        for (const server of others) {
          const key = system.key();
          await system.ask(server, setRequest(key, 'x'));
          await system.ask(server, casRequest(kept, version, 'x'));
          await system.ask(server, deleteRequest(kept));
          const client = system.client(leader);
          await client.expect('get of a key whose set was redirected', getRequest(key), 'not-found');
          await client.expect('get after cas and delete were redirected', getRequest(kept), {
            value: 'kept',
          });
        }
      }),
  },
  {
    name: 'redirect/in-order',
    about: 'redirects keep their order among pipelined requests, errors and noreply requests',
    ...redirecting,
    run: (system) =>
      underOneLeader(system, async (leader, others) => {
        const [server] = others;
        if (server === undefined) return;
        const key = system.key();
        const connection = await system.connect(server);
        const stream = [
          getRequest(key),
          Buffer.from('nonsense\r\n'),
          setRequest(key, 'quiet', { noreply: true }),
          setRequest(key, 'loud'),
          Buffer.from('get\r\n'),
          getmRequest(key),
        ];
        void connection.send(Buffer.concat(stream));
        const replies = ['redirect', 'malformed', 'redirect', 'malformed', 'redirect'] as const;
        for (const [at, expected] of replies.entries()) {
          const answer = await connection.answer();
          const asked = `reply ${at + 1} from a follower`;
          if (expected === 'malformed') expectAnswer(asked, answer, expected);
          else
            expectThat(answer.kind === expected, `${asked}: expected a redirect, got ${showReply(answer)}`);
        }
        const client = system.client(leader);
        await system.until('the pipelined noreply set takes effect', async () => {
          return (await client.get(key))?.toString('latin1') === 'quiet';
        });
      }),
  },
];
