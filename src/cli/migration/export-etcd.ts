/** Runs `kvraft export etcd`. */
import { createReporter } from '../program/reporter.ts';
import { exportEtcd, RETRY_ADVICE, type EtcdExportOptions } from '../../migration/etcd/export-etcd.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { connectBoth } from './etcd-connections.ts';
import type { ConnectionOptions } from './etcd-options.ts';
import { untilStopped } from './until-stopped.ts';

export interface EtcdExportFlags extends EtcdExportOptions, ConnectionOptions {
  readonly from?: string;
  readonly quiet?: true;
}

export async function runEtcdExport(endpoints: string, options: EtcdExportFlags): Promise<void> {
  const reporter = createReporter({ quiet: options.quiet }, '');
  const ports = { flag: '--from', endpoints: options.from };
  const { etcd, kvraft, close } = await connectBoth(endpoints, ports, options, reporter);
  const run = async (signal: AbortSignal): Promise<void> => {
    const isComplete = await exportEtcd({ source: kvraft, target: etcd }, options, signal, reporter);
    if (!isComplete) process.exitCode = exitCodes.failed;
  };
  await untilStopped({ run, close, advice: RETRY_ADVICE });
}
