/**
 * A preload that plants a bug in the parsing of one number, which only the state machine does: in an increment of a key with
 * that value, and in XADD with that id and enough leading zeros to need a BigInt.
 * `PLANTED_BUG` names the effect.
 */
const effects: Readonly<Record<string, () => void>> = {
  exception() {
    throw new RangeError('a planted bug');
  },
  heap() {
    for (const hoard: number[][] = []; ;) hoard.push(new Array<number>(100_000).fill(hoard.length));
  },
  /** Like the kernel's OOM killer. */
  kill() {
    process.kill(process.pid, 'SIGKILL');
  },
};

const effect = effects[process.env['PLANTED_BUG'] ?? ''];

globalThis.BigInt = new Proxy(BigInt, {
  apply(original, _, [value]: [string | number]) {
    if (typeof value === 'string' && value.replace(/^0+/, '') === process.env['PLANTED_NUMBER']) effect?.();
    return original(value);
  },
});
