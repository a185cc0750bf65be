/** Interfaces whose requests go through several protocols. */
import { commands } from './commands.ts';
import { etcdGateway } from './etcd.ts';
import { http } from './http.ts';
import type { Answering, Interface } from './interface.ts';
import { log } from './log.ts';
import { machine } from './machine.ts';
import { redisResp2 } from './redis.ts';
import { rpc } from './rpc.ts';
import { Subject } from './subject.ts';
import { textProtocol } from './text-protocol.ts';
import { typedClient } from './typed-client.ts';

/** A request of another interface, with the name of that interface. */
export interface Step {
  readonly via: string;
  readonly request: unknown;
}

const protocols = [
  typedClient,
  http,
  rpc,
  textProtocol,
  etcdGateway,
  redisResp2,
  commands,
  log,
  machine,
] as readonly Interface<unknown>[];

export const via = <Request>({ name }: Interface<Request>, ...requests: readonly Request[]): Step[] =>
  requests.map((request) => ({ via: name, request }));

export function openSteps(subject: Subject): Answering<Step> {
  const opened = new Map<string, Answering<unknown>>();
  return {
    async answer(step) {
      const protocol = protocols.find(({ name }) => name === step.via);
      if (protocol === undefined) throw new Error(`unknown interface ${step.via}`);
      const answering = opened.get(step.via) ?? (await protocol.open(subject));
      opened.set(step.via, answering);
      return answering.answer(step.request);
    },
    async close() {
      for (const answering of opened.values()) await answering.close?.();
    },
  };
}

/** Opens steps on a new cluster, for those that need other listeners or that leave the cluster unusable. */
export async function openOwnCluster(
  { build }: Subject,
  moreListeners: readonly string[] = [],
): Promise<Answering<Step>> {
  const subject = await Subject.start(build, moreListeners);
  await subject.cluster.settled();
  await subject.reset();
  const steps = openSteps(subject);
  return {
    answer: (step) => steps.answer(step),
    async close() {
      await using _ = subject;
      await steps.close?.();
    },
  };
}
