/**
 * Reads and writes of plain TCP sockets that bypass Node's streams, which cost a quarter of a small request. Both need the socket's
 * handle, for which Node.js has no documented API. Without one (TLS, Windows, other runtimes), they fall back to the stream.
 * `KVRAFT_DIRECT_SOCKETS=false` forces that fallback.
 */
import { writeSync, writevSync } from 'node:fs';
import { Socket, type OnReadOpts, type Server, type SocketConstructorOpts } from 'node:net';

interface Handle {
  /** -1 on Windows, and after the socket has closed. */
  readonly fd?: number;
  /** True while the stream wants input. */
  readonly reading?: boolean;
  readStart?(): void;
  readStop?(): void;
}

const IS_NODE = !('bun' in process.versions || 'deno' in process.versions);
const IS_ENABLED = IS_NODE && process.env['KVRAFT_DIRECT_SOCKETS']?.trim().toLowerCase() !== 'false';

/** Every read of this thread goes to this buffer first. It has the size that Node.js allocates for each read. */
const input = Buffer.allocUnsafeSlow(64 * 1024);

/**
 * Small chunks are copied to a slab. Each socket has its own, because a chunk keeps its whole slab in memory, and
 * the memory limits count it against that connection.
 */
const SLAB_BYTES = 4 * 1024;
const SMALL_CHUNK_BYTES_MAX = SLAB_BYTES / 4;

const NO_SLAB = new ArrayBuffer(0);

/** The undocumented handle of a socket or a listening server. */
export const handleOf = (owner: Socket | Server): Handle | null =>
  (Reflect.get(owner, '_handle') as Handle | null | undefined) ?? null;

/**
 * Returns the socket to use instead of one that was just accepted. It emits `data` without buffering, so the caller
 * must add its listener at once and cannot use `read` or `unshift`. While it is paused, it does not notice a close.
 * `takenBytes` is the input that the caller has already received. Nothing may have been written yet.
 */
export function withDirectReads(accepted: Socket, takenBytes = 0): Socket {
  if (descriptorOf(accepted) < 0 || accepted.bytesRead > takenBytes || !accepted.writable) return accepted;
  const handle = handleOf(accepted);
  let slab = NO_SLAB;
  let used = 0;
  const allocate = (bytes: number): Buffer => {
    if (bytes > SMALL_CHUNK_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes);
    if (used + bytes > slab.byteLength) {
      slab = Buffer.allocUnsafeSlow(SLAB_BYTES).buffer;
      used = 0;
    }
    used += bytes;
    return Buffer.from(slab, used - bytes, bytes);
  };
  const onread: OnReadOpts = {
    buffer: input,
    callback(bytes) {
      const chunk = allocate(bytes);
      input.copy(chunk, 0, 0, bytes);
      socket.emit('data', chunk);
      return true;
    },
  };
  // `onread` is an option of the constructor, which a server does not pass on. So move the handle to a new socket.
  Reflect.set(accepted, '_handle', null);
  const options = { handle, onread, allowHalfOpen: accepted.allowHalfOpen };
  const socket = new Socket(options as unknown as SocketConstructorOpts);
  // The server counts the connection until the accepted socket is destroyed.
  socket.once('close', () => accepted.destroy());
  return socket;
}

/**
 * Stops or restarts the reads of a TLS socket, beside its `pause` or `resume`. A paused stream would otherwise fill its buffer, which
 * takes over 100 KiB for each connection. The stream is not aware of the stop, and so does not undo it.
 */
export function setTlsReading(socket: Socket, reads: boolean): void {
  const handle = IS_ENABLED && 'encrypted' in socket ? handleOf(socket) : null;
  if (handle?.reading !== true) return;
  if (reads) handle.readStart?.();
  else handle.readStop?.();
}

/** The descriptor for `writeDirectly`, or -1. */
export const descriptorOf = (socket: Socket): number =>
  IS_ENABLED && !('encrypted' in socket) ? (handleOf(socket)?.fd ?? -1) : -1;

/**
 * Writes as much as the kernel accepts without blocking, and returns the number of bytes. The caller passes the
 * rest to `socket.write`, which also reports errors.
 */
export function writeDirectly(
  socket: Socket,
  descriptor: number,
  bytes: Uint8Array | readonly Uint8Array[],
): number {
  // Once a socket is destroyed, its descriptor may belong to another file.
  if (descriptor < 0 || !socket.writable || socket.writableLength > 0) return 0;
  try {
    return bytes instanceof Uint8Array ? writeSync(descriptor, bytes) : writevSync(descriptor, bytes);
  } catch {
    return 0;
  }
}
