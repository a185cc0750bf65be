import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

const urlOf = (path: string): string => JSON.stringify(new URL(path, import.meta.url).href);

/** The most MiB of buffers that a collection leaves after the code has run. It changes V8's flags, so it needs its own process. */
function mibLeftAfter(code: string): number {
  const program = `
    import { collectNow } from ${urlOf('heap.js')};
    import { packer } from ${urlOf('../../base/packer.js')};
    const run = () => { ${code} };
    let leftBytes = 0;
    for (let round = 0; round < 10; round++) {
      run();
      collectNow();
      leftBytes = Math.max(leftBytes, process.memoryUsage().arrayBuffers);
    }
    console.log(String(leftBytes >> 20));`;
  return Number.parseInt(
    execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' }),
    10,
  );
}

for (const [what, code] of Object.entries({
  'dead buffers': 'Array.from({ length: 32 }, () => Buffer.alloc(2 ** 20, 1))',
  'the last encoded and decoded value': 'packer.unpack(packer.pack(Buffer.alloc(2 ** 23)))',
}))
  test(`a collection under pressure has freed ${what} when it returns`, () => {
    const mib = mibLeftAfter(code);
    assert.ok(mib <= 1, `${mib} MiB were left`);
  });
