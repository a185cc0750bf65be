import { ReplyError } from '../../api/collections/commands.ts';
import { KvraftError } from '../../common/errors.ts';

/** These replies describe the state of the server, not the request. EXEC puts its own code before them. */
const TRANSIENT_REPLY =
  /^(?:EXECABORT [^:]*: )?(BUSY|LOADING|MASTERDOWN|MISCONF|NOMASTERLINK|NOREPLICAS|OOM|READONLY) /;

/** Whether Redis may accept the same request later. */
export const isTransient = (error: unknown): boolean =>
  error instanceof ReplyError
    ? TRANSIENT_REPLY.test(error.message)
    : error instanceof KvraftError && error.code === 'UNREACHABLE';

export const isOutOfMemory = (error: unknown): boolean =>
  error instanceof ReplyError && TRANSIENT_REPLY.exec(error.message)?.[1] === 'OOM';
