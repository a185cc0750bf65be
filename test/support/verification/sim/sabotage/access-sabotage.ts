import { Access } from '#dist/state/access/access.js';
import type { Permissions } from '#dist/state/access/permissions.js';
import { decodeCommand, encodeCommand } from '#dist/state/commands.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { Quotas } from '#dist/state/keys/quotas.js';
import { Sessions } from '#dist/state/sessions/sessions.js';
import { Service } from '#dist/server/service/service.js';
import { patch } from './patch.ts';
import type { Sabotage } from './sabotage.ts';
import { roughWorld } from './world.ts';

const world = { ...roughWorld, clients: 1, namedClients: 6, thinkMsMax: 10 };

/** Injected bugs in access control. */
export const accessSabotages: readonly Sabotage[] = [
  {
    name: 'execute a write that was authorized earlier, ignoring later permission changes',
    seedsMax: 5,
    // The bug needs a write in flight while its permission is revoked, and outages leave few of either.
    world: { ...world, rates: { pause: 0.5 }, network: { ...world.network!, loss: 0 } },
    apply: () =>
      patch(KvStateMachine.prototype, 'apply', (apply) => {
        return function (this: KvStateMachine, bytes, ...more) {
          const command = decodeCommand(bytes);
          if (command?.command !== 'batch' || command.access === undefined)
            return apply.call(this, bytes, ...more);
          const access = { ...command.access, version: this.access.version };
          return apply.call(this, encodeCommand({ ...command, access }), ...more);
        };
      }),
  },
  {
    name: 'let any user write in any session',
    seedsMax: 5,
    world,
    apply: () => patch(Sessions.prototype, 'belongsTo', () => () => true),
  },
  {
    name: "cache a user's permissions forever",
    seedsMax: 3,
    world,
    apply: () => {
      const known = new WeakMap<Access, Map<string, Permissions>>();
      return patch(Access.prototype, 'permissionsOf', (permissionsOf) => {
        return function (this: Access, user) {
          const permissions = known.get(this) ?? new Map<string, Permissions>();
          known.set(this, permissions);
          const first = permissions.get(user) ?? permissionsOf.call(this, user);
          if (first.mayAny('read')) permissions.set(user, first);
          return first;
        };
      });
    },
  },
  {
    name: 'count keys for a quota at a different pace on each server',
    seedsMax: 5,
    world,
    apply: () => {
      const paces = new WeakMap<Quotas, number>();
      let servers = 0;
      return patch(Quotas.prototype, 'run', (run) => {
        return function (this: Quotas, stampMs, options, isGone) {
          const pace = paces.get(this) ?? 1 + (servers++ % 3);
          paces.set(this, pace);
          run.call(this, stampMs, { ...options, purgedRecordsMax: pace }, isGone);
        };
      });
    },
  },
  {
    name: 'skip the read barrier on a lagging server',
    seedsMax: 5,
    // A short timeout lets clients send more requests to a partitioned server.
    world: { ...world, clientTimeoutMs: 50 },
    apply: () =>
      patch(Service.prototype, 'readBarrier', () => {
        return function (this: Service, _deadlineMs, done) {
          done({ ok: true, stampMs: this.logTimeMs });
        };
      }),
  },
];
