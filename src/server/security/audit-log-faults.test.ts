import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { AuditLog } from './audit-log.ts';

/** A partial line that a full disk left in the file before a restart. */
const TORN_LINE = '{"time":"1970-';
const entry = {
  atMs: 0,
  user: 'ada',
  from: '10.0.0.7',
  protocol: 'http',
  action: 'set',
  allowed: true,
} as const;

test('the audit log survives a fault at every step', () =>
  exploreFaults({
    interruptions: ['close', 'rotate'],
    async run(trial) {
      const file = `${trial.folder}/audit.log`;
      fs.writeFileSync(file, TORN_LINE);
      const errors: string[] = [];
      const logger = { ...silentLogger, error: (_: object, message: string) => errors.push(message) };
      const log = new AuditLog({ file, reads: [], writes: [''] }, trial.clock, logger);
      const files = [file];
      const rotate = (): void =>
        trial.unobserved(() => {
          if (!fs.existsSync(file)) return;
          fs.renameSync(file, `${file}.${files.length}`);
          files.splice(-1, 0, `${file}.${files.length}`);
        });
      const targets = (): string[] =>
        trial
          .unobserved(() =>
            files.flatMap((path) => (fs.existsSync(path) ? fs.readFileSync(path, 'utf8').split('\n') : [])),
          )
          .filter((line) => line !== '' && line !== TORN_LINE)
          .map((line) => (JSON.parse(line) as { target: string }).target);
      let closed = null as Promise<void> | null;
      const close = (): Promise<void> => (closed ??= log.close());

      trial.begin({ close: () => void close(), rotate });
      const recorded: string[] = [];
      for (const target of ['first', 'second', 'after the rotation']) {
        if (closed !== null) break;
        if (recorded.length === 2) rotate();
        log.record({ ...entry, target });
        recorded.push(target);
        await trial.until(() => closed !== null || targets().includes(target));
      }
      await close();
      log.record({ ...entry, target: 'too late' });
      await new Promise<void>((resolve) => trial.clock.setTimer(1, resolve));
      trial.end();

      assert.deepEqual(targets(), recorded);
      const failed = trial.failedStep;
      // If the check for a rotation fails, the file is simply opened again.
      if (errors.length > 0 || !failed?.startsWith('stat'))
        assert.equal(errors.length, failed === null ? 0 : 1, 'reports');
    },
  }));
