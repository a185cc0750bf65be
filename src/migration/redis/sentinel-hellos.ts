/** Every two seconds, each Sentinel publishes a hello message, which names its master, on all servers that it monitors. */
import { HELLO_CHANNEL } from '../../api/redis/hello-channel.ts';
import { ReplyError } from '../../api/collections/commands.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { RedisSocket, type RedisEndpoint } from './redis-socket.ts';
import { RespReader } from './resp.ts';

const LISTEN_MS_MAX = 5_000;

export interface Hello {
  readonly sentinel: Pick<RedisEndpoint, 'host' | 'port'>;
  readonly master: Pick<RedisEndpoint, 'host' | 'port'>;
  readonly name: string;
  /** Grows with each failover. */
  readonly epoch: number;
}

/** Listens until `count` Sentinels have spoken, or for two rounds. Resolves with null if the user cannot subscribe. */
export async function readHellos(server: RedisEndpoint, count: number): Promise<Hello[] | null> {
  const socket = new RedisSocket({ ...server, timeoutMs: Math.max(server.timeoutMs, 2 * LISTEN_MS_MAX) });
  const [hellos, reader] = [new Map<string, Hello>(), new RespReader()];
  let timer: NodeJS.Timeout | undefined;
  let isOver = false;
  try {
    await socket.logIn(null);
    if ((await socket.startStream(['SUBSCRIBE', HELLO_CHANNEL])) instanceof ReplyError) return null;
    timer = setTimeout(() => {
      isOver = true;
      socket.close();
    }, LISTEN_MS_MAX);
    for await (const chunk of socket.bytes()) {
      reader.add(chunk);
      for (let message = reader.next(); message !== undefined; message = reader.next()) {
        const fields = decodeUtf8((message as string[])[2] ?? '').split(',');
        if (fields.length === 8) hellos.set(fields[2] as string, helloOf(fields));
      }
      if (hellos.size >= count) break;
    }
  } catch (error) {
    if (!isOver) throw error;
  } finally {
    clearTimeout(timer);
    socket.close();
  }
  return [...hellos.values()];
}

const helloOf = ([host = '', port, , , name = '', masterHost = '', masterPort, epoch]: string[]): Hello => ({
  sentinel: { host, port: Number(port) },
  master: { host: masterHost, port: Number(masterPort) },
  name,
  epoch: Number(epoch),
});
