/**
 * Preloaded into a test server, as `--import pause-preload.js?port=<port>`. It wraps one method of the server's bundle for each pause
 * point, so the source has no hooks. A pause is a connection to that port: the test sends the point's name, the server replies `paused`
 * and later `reached`, and the end of the connection resumes the work.
 */
import { createServer, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import vm from 'node:vm';
import { isMainThread } from 'node:worker_threads';
import type { Deadlines } from '#dist/replication/replica/time/log-time.js';
import type { Checkpoint } from '#dist/storage/store/checkpoint.js';
import type { VfsFile } from '#dist/storage/wal/vfs.js';

class Gate {
  readonly #holders = new Set<Socket>();
  readonly #deferred: (() => void)[] = [];
  /** The holders that have yet to be told that work has arrived. */
  readonly #waiting = new Set<Socket>();

  get isClosed(): boolean {
    return this.#holders.size > 0;
  }

  hold(socket: Socket): void {
    this.#holders.add(socket);
    this.#waiting.add(socket);
    socket.write('paused\n');
    socket.once('close', () => {
      this.#holders.delete(socket);
      this.#waiting.delete(socket);
      if (!this.isClosed) for (const work of this.#deferred.splice(0)) work();
    });
  }

  reach(): void {
    for (const socket of this.#waiting) socket.write('reached\n');
    this.#waiting.clear();
  }

  /** Runs the work now, or in the order of arrival once the pause has ended. */
  pass(work: () => void): void {
    if (!this.isClosed) return work();
    this.#deferred.push(work);
    this.reach();
  }
}

/** Each point names a class of the bundle, and wraps one of its methods. */
const POINTS = {
  /** A checkpoint waits before it encodes anything. One that is in flight completes. */
  checkpoint: {
    className: 'Checkpoint',
    wrap(prototype: Checkpoint, gate: Gate): void {
      const original: Checkpoint['setLogDurable'] = Reflect.get(prototype, 'setLogDurable');
      prototype.setLogDurable = function (index) {
        if (!this.isInFlight) gate.pass(() => original.call(this, index));
      };
    },
  },
  /** A leader appends no entry for a deadline: keys, leases and sessions stay, and so does garbage. */
  expiry: {
    className: 'Deadlines',
    wrap(prototype: Deadlines, gate: Gate): void {
      const original: Deadlines['take'] = Reflect.get(prototype, 'take');
      prototype.take = function () {
        if (!gate.isClosed) return original.call(this);
        if (this.resume() && this.dueInMs === 0) gate.reach();
        return 0;
      };
    },
  },
  /** No write reaches the files of the log, as on a disk that hangs. */
  append: {
    className: 'LogFile',
    wrap(prototype: VfsFile, gate: Gate): void {
      const original: VfsFile['write'] = Reflect.get(prototype, 'write');
      prototype.write = function (...args) {
        gate.pass(() => original.apply(this, args));
      };
    },
  },
};

export type PausePoint = keyof typeof POINTS;

const gates = new Map<string, Gate>();
const EXPOSE = 'kvraftExposeToTest';

/** The bundle exports none of the classes, so a call at the end of its wrapper function passes them out. */
function withExposedClasses(code: string): string {
  const calls = Object.entries(POINTS)
    .filter(([, { className }]) => code.includes(`\nvar ${className} = class`))
    .map(([point, { className }]) => `;${EXPOSE}('${point}', ${className}.prototype);`);
  return `${code.slice(0, -'})'.length)}${calls.join('')}})`;
}

if (isMainThread) {
  Reflect.set(globalThis, EXPOSE, (point: PausePoint, prototype: never) => {
    const gate = new Gate();
    gates.set(point, gate);
    POINTS[point].wrap(prototype, gate);
  });
  vm.Script = new Proxy(vm.Script, {
    construct(Script, [code, options]: [string, vm.ScriptOptions | undefined]) {
      const { filename = '' } = options ?? {};
      return filename.endsWith('server-core.cjs')
        ? new Script(withExposedClasses(code), { filename })
        : new Script(code, options);
    },
  });
  createServer((socket) => {
    socket.unref();
    createInterface(socket)
      .on('error', () => undefined)
      .once('line', (point) => {
        const gate = gates.get(point);
        if (gate === undefined) socket.end(`this build has no pause point ${point}\n`);
        else gate.hold(socket);
      });
  })
    .listen(Number(new URL(import.meta.url).searchParams.get('port')), '127.0.0.1')
    .unref();
}
