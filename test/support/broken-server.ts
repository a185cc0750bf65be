// Runs `kvraft` with an injected bug. The first argument names the bug, and the rest is the command line.
import { main } from '#dist/cli/main.js';
import { Service } from '#dist/server/service/service.js';
import type { WriteOp } from '#dist/server/service/kv-service.js';
import { TextReplies } from '#dist/server/protocols/text/wire/text-replies.js';

// oxlint-disable-next-line typescript/unbound-method -- called with the service that it belongs to
const { write } = Service.prototype;
let writes = 0;

const faults: Record<string, () => void> = {
  'mangles-values': () => {
    // oxlint-disable-next-line typescript/unbound-method -- called with the replies that it belongs to
    const { value } = TextReplies.prototype;
    TextReplies.prototype.value = function mangled(bytes) {
      value.call(this, Buffer.from(Buffer.from(bytes).toString('utf8'), 'utf8'));
    };
  },
  'loses-writes': () => {
    Service.prototype.write = function losing(ops, deadlineMs, done, principal) {
      if (++writes % 10 !== 0) return write.call(this, ops, deadlineMs, done, principal);
      const results = ops.map(() => ({ status: 'ok', version: 2 ** 40 + writes }) as const);
      setImmediate(() => done({ ok: true, results, stampMs: 0 }));
    };
  },
  'ignores-versions': () => {
    Service.prototype.write = function ignoring(ops, deadlineMs, done, principal) {
      const always = ops.map((op): WriteOp => (op.op === 'cas' ? { ...op, op: 'set', when: 'always' } : op));
      write.call(this, always, deadlineMs, done, principal);
    };
  },
  'answers-alone': () => {
    Service.prototype.write = function alone(ops, deadlineMs, done, principal) {
      write.call(this, ops, deadlineMs, () => undefined, principal);
      const results = ops.map(() => ({ status: 'ok', version: ++writes }) as const);
      setImmediate(() => done({ ok: true, results, stampMs: 0 }));
    };
  },
  'reads-its-own-copy': () => {
    Service.prototype.readBarrier = function local(_deadlineMs, done) {
      setImmediate(() => done({ ok: true, stampMs: 0 }));
    };
  },
};

const [node = '', script = '', fault = '', ...rest] = process.argv;
const breakIt = faults[fault];
if (breakIt === undefined) throw new Error(`unknown fault: ${fault}`);
breakIt();
await main([node, script, ...rest]);
