// The floor for Redis reads: the least that GET and HGET cost on Node.js. The data is in a Map, without a disk, expiry,
// users or replication. SET and HSET only create the data to read, and ignore their options.
//
// Usage: reads-floor-server.js <port>
import { createServer, type Socket } from 'node:net';

const CRLF = '\r\n';

const strings = new Map<string, string>();
const hashes = new Map<string, Map<string, string>>();

const bulk = (text: string | undefined): string =>
  text === undefined ? `$-1${CRLF}` : `$${text.length}${CRLF}${text}${CRLF}`;

function execute(args: readonly string[]): string {
  const key = args[1] ?? '';
  switch (args[0]?.toUpperCase()) {
    case 'GET':
      return bulk(strings.get(key));
    case 'HGET':
      return bulk(hashes.get(key)?.get(args[2] ?? ''));
    case 'SET':
      strings.set(key, args[2] ?? '');
      return `+OK${CRLF}`;
    case 'HSET': {
      const hash = hashes.get(key) ?? new Map<string, string>();
      const sizeBefore = hash.size;
      for (let i = 2; i < args.length; i += 2) hash.set(args[i] ?? '', args[i + 1] ?? '');
      hashes.set(key, hash);
      return `:${hash.size - sizeBefore}${CRLF}`;
    }
    default:
      return `-ERR unknown command${CRLF}`;
  }
}

/** Appends the arguments of the command at `start` to `args`. Returns its end, or -1 if it is incomplete. */
function parse(text: string, start: number, args: string[]): number {
  let lineEnd = text.indexOf(CRLF, start);
  if (lineEnd < 0) return -1;
  const count = Number(text.slice(start + 1, lineEnd));
  let at = lineEnd + CRLF.length;
  while (args.length < count) {
    lineEnd = text.indexOf(CRLF, at);
    if (lineEnd < 0) return -1;
    const from = lineEnd + CRLF.length;
    const to = from + Number(text.slice(at + 1, lineEnd));
    at = to + CRLF.length;
    if (at > text.length) return -1;
    args.push(text.slice(from, to));
  }
  return at;
}

function serve(socket: Socket): void {
  let incomplete = '';
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk: Buffer) => {
    const text = incomplete + chunk.toString('latin1');
    let replies = '';
    let at = 0;
    for (;;) {
      const args: string[] = [];
      const end = parse(text, at, args);
      if (end < 0) break;
      replies += execute(args);
      at = end;
    }
    incomplete = text.slice(at);
    if (replies !== '') socket.write(replies, 'latin1');
  });
}

createServer({ noDelay: true }, serve).listen(Number(process.argv[2]), '127.0.0.1');
