/** Preloaded into a server. At each SIGUSR2, it shifts the clocks by the offsets in the file `SHIFTED_CLOCKS_FILE`. */
import { readFileSync } from 'node:fs';

export interface ClockOffsets {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

let offsets: ClockOffsets = { wallMs: 0, monotonicMs: 0 };
process.on('SIGUSR2', () => {
  offsets = JSON.parse(readFileSync(process.env['SHIFTED_CLOCKS_FILE'] ?? '', 'utf8')) as ClockOffsets;
});

const [wallMs, monotonicMs] = [Date.now, performance.now.bind(performance)];
Date.now = () => wallMs() + offsets.wallMs;
performance.now = () => monotonicMs() + offsets.monotonicMs;
