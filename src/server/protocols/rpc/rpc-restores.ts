import { invalid, KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { releaseOf, supports } from '../../../common/releases.ts';
import type { ManagingCommand } from '../../../state/commands.ts';
import { IMPORT_RUNNING } from '../../../api/restore-status.ts';
import type { Reply } from '../../../api/replies.ts';
import { encodeReply } from '../../../api/rpc/rpc-replies.ts';
import type { RestoreRequest, RpcRequest } from '../../../api/rpc/rpc-requests.ts';
import type { RpcCall } from './rpc-call.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvService } from '../../service/kv-service.ts';

type Request =
  | RestoreRequest
  | Extract<
      RpcRequest,
      { readonly type: 'backup-taken' | 'backup-progress' | 'backup-note' | 'raise-versions' }
    >;

/** A longer list would not fit into the reply. */
const DATABASES_LISTED_MAX = 100;

const cannotReplace = (release: number): KvraftError =>
  new KvraftError(
    'UNSUPPORTED_VERSION',
    `replacing the data needs cluster version ${releaseOf('replacingRestores')}, but it is ${release}: finish the upgrade`,
  );

export function restoreStatus(service: KvService, principal: Principal, call: RpcCall): void {
  service.readRestoreStatus(principal, call.deadlineMs, (status) => {
    const { release } = service.store;
    if (status instanceof KvraftError) call.fail(status);
    else if (!supports(release, 'replacingRestores')) call.fail(cannotReplace(release));
    else
      call.answer(
        encodeReply.describe(
          call.id,
          JSON.stringify({ ...status, databases: status.databases.slice(0, DATABASES_LISTED_MAX) }),
        ),
      );
  });
}

/** Executes a step of a restore, or records a backup, through the log. Steps are idempotent. */
export function restore(service: KvService, principal: Principal, call: RpcCall, request: Request): void {
  const version =
    request.type === 'raise-versions'
      ? request.above
      : request.type === 'restore-begin'
        ? request.version
        : 0;
  if (version > limits.restoredVersionMax) {
    const message = `version ${version} is too high: the limit is ${limits.restoredVersionMax}`;
    return call.fail(invalid(message));
  }
  service.submit(principal, commandOf(request), call.deadlineMs, (outcome) => {
    if (!outcome.ok) return call.fail(outcome.error);
    const reply = outcome.result;
    if (reply.status === 'restoring') call.answer(encodeReply.restore(call.id, reply));
    else if (reply.status === 'noted') call.answer(encodeReply.done(call.id));
    else call.fail(refusalOf(reply));
  });
}

function commandOf(request: Request): ManagingCommand {
  switch (request.type) {
    case 'backup-taken': {
      const { takenAtMs, everyMs } = request;
      return { command: 'note-backup', takenAtMs, ...(everyMs !== undefined && { everyMs }) };
    }
    case 'backup-progress':
      return { command: 'note-archive', index: request.index, timeMs: request.timeMs };
    case 'backup-note': {
      const { topic, number, text } = request;
      // An administrator's terminal will show it.
      const line = Buffer.from(text.replaceAll(/\p{Cc}/gu, ' ')).toString('latin1');
      return { command: 'note-backups', topic, number, text: line };
    }
    case 'raise-versions':
      return { command: 'raise-versions', above: request.above };
    case 'restore-prepare': {
      const { type: command, ...fields } = request;
      return { command, ...fields };
    }
    case 'restore-begin': {
      const { type: command, ...fields } = request;
      return { command, ...fields };
    }
    case 'restore-block': {
      const { type: command, ...fields } = request;
      return { command, ...fields };
    }
    case 'restore-end': {
      const { type: command, ...fields } = request;
      return { command, ...fields };
    }
    case 'restore-drop':
      return { command: 'restore-drop' };
  }
}

function refusalOf(reply: Reply): KvraftError {
  switch (reply.status) {
    case 'not-empty': {
      const before = reply.isRestored ? 'this backup has already been restored here: ' : '';
      const message = `the cluster has ${reply.keys} keys, but a full restore requires an empty cluster`;
      return new KvraftError('EXISTS', before + message);
    }
    case 'purging': {
      const message = `the cluster is still removing ${reply.keys} deleted keys: try again shortly`;
      return new KvraftError('OVERLOADED', message, { retryable: true });
    }
    case 'other-restore':
      return new KvraftError('RESTORING', 'another backup has been partially restored here');
    case 'importing':
      return invalid(IMPORT_RUNNING);
    case 'no-restore':
      return new KvraftError('NOT_FOUND', 'no restore of this backup is in progress');
    default:
      return invalid(`the cluster refused the request: ${reply.status}`);
  }
}
