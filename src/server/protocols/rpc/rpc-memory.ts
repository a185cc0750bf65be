/** What a decoded RPC request costs. A frame of small items takes many times its size. */
import { memoryOfArguments } from '../../../api/redis/request.ts';
import type { RpcRequest, RpcRequestType } from '../../../api/rpc/rpc-requests.ts';

/** The approximate heap overhead of a request, of an operation and of a key. */
const REQUEST_BYTES = 256;
const OPERATION_BYTES = 192;
const KEY_BYTES = 32;

export function memoryOf(request: RpcRequest, frameBytes: number): number {
  let bytes = REQUEST_BYTES + frameBytes;
  if (request.type === 'get') bytes += KEY_BYTES * request.keys.length;
  else if (request.type === 'redis') bytes += memoryOfArguments(request.request);
  else if (request.type === 'batch')
    for (const op of request.ops)
      bytes += OPERATION_BYTES + (op.op === 'redis' ? memoryOfArguments(op.request) : 0);
  return bytes;
}

/** True for the requests that can wait indefinitely for an event. The connection must keep reading, to see their cancellation. */
export const isWaiting = (type: RpcRequestType): boolean =>
  type === 'watch' || type === 'turn' || type === 'admin' || type === 'backup-log';
