/** What each command of the log does to the parts of the state machine. */
import type { BatchCommand } from '../../api/ops.ts';
import { failed, type Reply } from '../../api/replies.ts';
import { withOutcomes } from '../../api/transaction-codec.ts';
import { supports } from '../../common/releases.ts';
import type { ClockReading } from '../../common/state-machine.ts';
import type { Command, ManagingCommand } from '../commands.ts';
import { runBatch, type OperationGate, type OperationTimer } from '../txn/batch.ts';
import type { Parts } from './parts.ts';

/** The state machine, as far as a command needs more than its parts. */
export interface Executing {
  readonly release: number;
  readonly epochMs: number | null;
  readonly isHalfRestored: boolean;
  readonly gate: OperationGate | null;
  readonly timer: OperationTimer | null;
  oldestVersionIn(scope: 'main'): number;
}

export function execute(parts: Parts, machine: Executing, command: Command, stampMs: number): Reply {
  if (command.command === 'batch') return executeBatch(parts, machine, command, stampMs);
  const { sessions } = parts;
  parts.keys.hasNewDeadlines = true;
  switch (command.command) {
    case 'register': {
      const session = sessions.register(stampMs, command.sparedMs, command.user);
      return session === null ? { status: 'too-many-sessions' } : { status: 'registered', session };
    }
    case 'keep-alive': {
      const isAlive = mayUse(parts, command) && sessions.keepAlive(command.session, stampMs, command.lowest);
      return { status: isAlive ? 'kept-alive' : 'session-expired' };
    }
    case 'end-session':
      if (mayUse(parts, command)) sessions.end(command.session);
      return { status: 'ended' };
    case 'expire':
      return parts.maintenance.run(command, stampMs);
    case 'resume':
      parts.leases.resume(command, stampMs);
      sessions.resume(stampMs);
      return { status: 'kept-alive' };
    case 'note-memory':
      parts.settings.noteMemory(command.server, command.bytes);
      return { status: 'noted' };
    case 'note-token-use':
      parts.access.noteUse(command.tokens, stampMs);
      return { status: 'noted' };
    case 'clock':
      return setClock(parts, machine, command, stampMs);
    default:
      return manage(parts, machine, command, stampMs);
  }
}

function setClock(parts: Parts, machine: Executing, reading: ClockReading, stampMs: number): Reply {
  const { clock, redis, expiryMigration, atomicRemoval } = parts;
  if (clock.epochMs === null && redis.isOn) expiryMigration.begin(stampMs);
  const offsets = clock.after(reading, machine.epochMs, stampMs);
  const setback = clock.setbackAfter(offsets, reading, stampMs);
  atomicRemoval.moveClock(offsets, reading.epochMsMax, stampMs, setback);
  return { status: 'noted' };
}

function manage(parts: Parts, machine: Executing, command: ManagingCommand, stampMs: number): Reply {
  // The sender may have lost the permission since the command was authorized.
  if ((command.access ?? 0) !== parts.access.version) return { status: 'access-changed' };
  if (command.command !== 'compact') return parts.restore.run(command, stampMs);
  if (command.version <= parts.keys.version + 1) parts.known.compactOnRequest(command.version);
  if (!parts.withheld.isEmpty) parts.sessions.forgetOverdueValues(stampMs);
  return { status: 'compacted', version: machine.oldestVersionIn('main') };
}

/** With authentication enabled, only its owner may use a session. */
const mayUse = (
  { access, sessions }: Parts,
  { session, user = 0 }: { readonly session: number; readonly user?: number },
): boolean => !access.isOn || (user !== 0 && sessions.belongsTo(session, user));

function executeBatch(parts: Parts, machine: Executing, batch: BatchCommand, stampMs: number): Reply {
  const { session, number, lowest, access, isServer = false, ops } = batch;
  const { sessions, txn } = parts;
  if (machine.isHalfRestored) {
    // A refusal says that the batch had no effect, which is false for a repeat of one from before the restore.
    const isRepeat =
      supports(machine.release, 'replacingRestores') &&
      sessions.preview(session, number, lowest, stampMs) === 'repeated';
    if (!isRepeat) return { status: 'half-restored' };
  }
  parts.maintenance.writtenMs = stampMs;
  if (!mayUse(parts, { session, user: access?.user ?? 0 })) {
    // A batch sent before there were users can be retried, unless it was already executed: its results have
    // no known owner.
    const isUndone = sessions.preview(session, number, lowest, stampMs) === 'execute';
    return { status: access === undefined && isUndone ? 'access-changed' : 'session-expired' };
  }
  const admission = sessions.admit(session, number, lowest, stampMs, isServer);
  if (admission.verdict === 'repeated') {
    const { results } = admission;
    const isDeferred = results.length === 0;
    return {
      status: 'ok',
      results: isDeferred ? ops.map(() => failed('deferred')) : withOutcomes(ops, results),
    };
  }
  if (admission.verdict !== 'execute') return { status: admission.verdict };
  if (!txn.open(batch, stampMs)) return { status: 'access-changed' };
  txn.replySpace = isServer ? null : sessions.spaceFor(session, ops.length, stampMs);
  const results = runBatch(txn, batch, machine.gate, machine.timer);
  sessions.record(session, number, results, stampMs, isServer);
  const neededBytes = txn.replySpace?.neededBytes ?? 0;
  return neededBytes === 0 ? { status: 'ok', results } : { status: 'ok', results, neededBytes };
}
