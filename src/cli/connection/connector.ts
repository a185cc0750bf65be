import type { Command } from 'commander';
import { connectBy, connectTo } from './one-shot-session.ts';
import { reportNotice } from '../program/errors.ts';
import { exitCodeOf, exitCodes } from '../../common/exit-codes.ts';
import type { Connector } from '../../backup/servers.ts';

/** Connects with the command's options. */
export const connectorOf = (command: Command): Connector => ({
  connect: (signal) => connectBy(command, signal),
  connectTo: (server, options) => connectTo(server, command, options),
  isUnavailable: (error) => exitCodeOf(error) === exitCodes.unreachable,
  notice: (message) => reportNotice(command, message),
});
