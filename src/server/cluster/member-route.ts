import { KvraftError } from '../../base/errors.ts';
import { route, type HttpRoute } from '../../protocols/http/http-route.ts';
import {
  flag,
  oneOf,
  optional,
  record,
  text,
  whole,
  type ShapeOf,
} from '../../protocols/http/http-shapes.ts';
import type { WantedChange } from '../members/plan.ts';
import { answerWith } from './answers.ts';
import type { Insight } from './insight.ts';

const SERVER_MAX = 65_535;
const port = optional(whole(1, 65_535));

const shape = record({
  change: oneOf('add', 'move', 'remove', 'transfer'),
  id: whole(0, SERVER_MAX),
  /** Of `add` and `move`: the machine, and the ports there. */
  host: optional(text),
  clientPort: port,
  logPort: port,
  rpcPort: port,
  memcachedPort: port,
  httpPort: port,
  etcdPort: port,
  /** Of `add`: it copies the data, and never votes. */
  copy: optional(flag),
  /** Nothing is done. */
  isTrial: optional(flag),
});

/** The same as kvraft member, remove and transfer. */
export const memberRoute = (insight: Insight): HttpRoute =>
  route({
    name: 'changeMembers',
    method: 'POST',
    path: '/v1/cluster/members',
    about:
      'Adds, moves or removes a server, or makes it the leader. With isTrial, it only says what that would cost',
    needs: 'manage',
    body: { shape, example: { change: 'add', id: 7, host: 'machine-7', isTrial: true } },
    answers: {
      200: {
        about: 'what it costs, and what is left to do, in words',
        json: {
          type: 'object',
          properties: { effects: { type: 'array', items: { type: 'string' } } },
          required: ['effects'],
        },
      },
    },
    answer(exchange, { body: { isTrial = false, ...body } }) {
      const { principal } = exchange;
      const refusal = principal.refusal('manage', '');
      const wanted = wantedOf(body);
      if (!isTrial || refusal !== null)
        principal.auditor?.sawManager(`${body.change}-server`, refusal, String(body.id));
      if (refusal !== null) return exchange.fail(refusal);
      answerWith(
        exchange,
        insight.planOrChange(wanted, isTrial).then((effects) => ({ effects })),
      );
    },
  });

function wantedOf({
  change,
  id,
  host,
  copy = false,
  ...ports
}: Omit<ShapeOf<typeof shape>, 'isTrial'>): WantedChange {
  if (change === 'remove' || change === 'transfer') return { change, id };
  if (host === undefined)
    throw new KvraftError(
      'INVALID_ARGUMENT',
      `to ${change} a server, host says on which machine it is to be`,
    );
  return change === 'add' ? { change, id, host, ports, copy } : { change, id, host, ports };
}
