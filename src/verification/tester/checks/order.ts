import type { Check } from '../check.ts';
import { expectAnswer, expectThat, type Expected } from '../failure.ts';
import { casRequest, deleteRequest, getRequest, setRequest } from '../request.ts';
import type { System } from '../system.ts';
import type { Connection } from '../tcp-connection.ts';

interface Step {
  readonly request: Buffer;
  readonly expected: Expected;
}

/** Builds a sequence of requests in which each reply shows whether the earlier ones took effect. */
function script(system: System, rounds: number): Step[] {
  const steps: Step[] = [];
  for (let i = 0; i < rounds; i++) {
    const key = system.key();
    const [first, second] = [`first ${i}\r\nget ${key}\r\n`, `second ${i}`];
    steps.push(
      { request: getRequest(key), expected: 'not-found' },
      { request: setRequest(key, first), expected: 'ok' },
      { request: getRequest(key), expected: { value: first } },
      { request: casRequest(key, 0n, 'no'), expected: 'version' },
      { request: deleteRequest(key), expected: 'deleted' },
      { request: getRequest(key), expected: 'not-found' },
      { request: setRequest(key, second), expected: 'ok' },
      { request: getRequest(key), expected: { value: second } },
    );
  }
  return steps;
}

async function expectAll(connection: Connection, steps: readonly Step[]): Promise<void> {
  for (const [at, { request, expected }] of steps.entries()) {
    const asked = `reply ${at + 1} of ${steps.length}, to ${JSON.stringify(request.toString('latin1'))}`;
    expectAnswer(asked, await connection.answer(), expected);
  }
}

/** Sends the bytes in chunks whose lengths come from `next`, slowly enough that most arrive separately. */
async function sendChunks(
  system: System,
  connection: Connection,
  bytes: Buffer,
  next: () => number,
): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    const end = Math.min(bytes.length, at + next());
    await connection.send(bytes.subarray(at, end));
    await system.sleep(1);
    at = end;
  }
}

const join = (steps: readonly Step[]): Buffer => Buffer.concat(steps.map(({ request }) => request));

export const orderChecks: readonly Check[] = [
  {
    name: 'order/pipelined',
    about: 'pipelined requests are executed and answered in order',
    async run(system) {
      const connection = await system.connect(await system.answering());
      const steps = script(system, 25 * system.options.scale);
      void connection.send(join(steps));
      await expectAll(connection, steps);
    },
  },
  {
    name: 'order/byte-by-byte',
    about: 'requests are parsed correctly when sent one byte at a time',
    async run(system) {
      const connection = await system.connect(await system.answering());
      const steps = script(system, 3);
      const sent = sendChunks(system, connection, join(steps), () => 1);
      await expectAll(connection, steps);
      await sent;
    },
  },
  {
    name: 'order/random-pieces',
    about: 'requests are parsed correctly however they are split into packets',
    async run(system) {
      const server = await system.answering();
      for (let round = 0; round < 3 * system.options.scale; round++) {
        const connection = await system.connect(server);
        const steps = script(system, 8);
        const longest = 1 + system.prng.below(300);
        const sent = sendChunks(system, connection, join(steps), () => 1 + system.prng.below(longest));
        await expectAll(connection, steps);
        await sent;
      }
    },
  },
  {
    name: 'order/noreply',
    about: 'a noreply request is executed and gets no reply, even on error',
    async run(system) {
      const connection = await system.connect(await system.answering());
      const key = system.key();
      const quiet = { noreply: true };
      const steps: Step[] = [
        { request: getRequest(key), expected: { value: 'one' } },
        { request: getRequest(key), expected: { value: 'one' } },
        { request: getRequest(key), expected: { value: 'one' } },
        { request: deleteRequest(key), expected: 'deleted' },
      ];
      const stream = [
        setRequest(key, 'one', quiet),
        getRequest(key),
        casRequest(key, 0n, 'two', quiet),
        getRequest(key),
        casRequest(system.key(), 1n, 'two', quiet),
        getRequest(key),
        deleteRequest(key),
      ];
      void connection.send(Buffer.concat(stream));
      await expectAll(connection, steps);
      const version = await system.client().set(key, 'three');
      void connection.send(Buffer.concat([casRequest(key, version, 'four', quiet), getRequest(key)]));
      expectAnswer('get after cas with noreply', await connection.answer(), { value: 'four' });
    },
  },
  {
    name: 'order/noreply-everywhere',
    about: 'every server executes a noreply request without replying',
    async run(system) {
      for (const server of system.servers) {
        const connection = await system.connect(server);
        const key = system.key();
        void connection.send(setRequest(key, 'quiet', { noreply: true }));
        const client = system.client();
        await system.until(`the noreply request sent to server ${server.id} takes effect`, async () => {
          return (await client.get(key))?.toString('latin1') === 'quiet';
        });
        void connection.send('nonsense\r\n');
        expectAnswer('the first reply', await connection.answer(), 'malformed');
      }
    },
  },
  {
    name: 'order/half-closed',
    about: 'a client that half-closes its connection still receives all replies',
    async run(system) {
      const connection = await system.connect(await system.answering());
      const steps = script(system, 5);
      void connection.send(join(steps));
      connection.end();
      await expectAll(connection, steps);
      expectAnswer('after the last reply', await connection.answer(), 'closed');
      expectThat(connection.rest.length === 0, 'extra bytes followed the last reply');
    },
  },
];
