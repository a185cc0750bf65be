/** Opens a damaged server as a new member, exactly as `--rebuild` does, once the others do not need its data. */
import { poll } from '../../base/retry.ts';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { serverAddress } from '../config/addresses.ts';
import { serverDirectory } from '../config/config.ts';
import { ownConfig } from '../config/configured-address.ts';
import { IS_CLONE } from '../integrity/repair-rules.ts';
import { statusesOf } from '../peers/admin-client.ts';
import { openServer } from './open-server.ts';
import type { OpenServer, OpenSetup } from './setup.ts';
import { findObstacle, RETRY_MS, type FoundDamage } from '../integrity/integrity.ts';

/** How many election timeouts a server that cannot start waits for the others, which may be starting too. */
const WAIT_TIMEOUTS = 60;

/** Like `openServer`, but repairs damage that prevents the start. If that is unsafe, it throws and leaves the data in place. */
export async function openOrRepair(setup: OpenSetup): Promise<OpenServer> {
  try {
    return await openServer(setup);
  } catch (error) {
    if (!isDamage(error) || setup.config.servers.length === 1) throw error;
    setup.logger.error({}, `the data of this server is damaged: ${error.message}`);
    return repairAtStart(setup, error);
  }
}

/**
 * Repairs a server that was stopped for it, or without `damage`, discards its data to make space for a snapshot. If the others
 * have lost their quorum meanwhile, it returns with its old data.
 */
export async function repairStopped(setup: OpenSetup, damage: FoundDamage | null): Promise<OpenServer> {
  const rebuilt = await rebuild(setup, damage?.error ?? null);
  return typeof rebuilt === 'string'
    ? openOrRepair({ ...setup, rebuild: false, knownDamage: damage ?? undefined })
    : rebuilt;
}

async function repairAtStart(setup: OpenSetup, damage: KvraftError): Promise<OpenServer> {
  const { config, serverId } = setup;
  const { clock, vfs } = setup.platform;
  const identity = Identity.peek(vfs, serverDirectory(config, serverId));
  const endMs = clock.monotonicMs() + WAIT_TIMEOUTS * config.replica.electionTimeoutMs;
  const attempt = async (): Promise<OpenServer | false> => {
    const isClone = await isOriginalRunning(setup);
    const result = isClone
      ? IS_CLONE
      : (await findObstacle(setup, identity)) || (await rebuild(setup, damage));
    if (typeof result !== 'string') return result;
    if (isClone || clock.monotonicMs() >= endMs) {
      const message = `${damage.message} (this server keeps its files and cannot repair itself: ${result})`;
      throw new KvraftError(damage.code, message, { cause: damage });
    }
    return false;
  };
  return poll(attempt, { delayMs: RETRY_MS, clock });
}

/** A copy of a running server's files is often inconsistent. This process is not listening, so only the original can respond. */
async function isOriginalRunning(setup: OpenSetup): Promise<boolean> {
  const responses = await statusesOf([serverAddress(ownConfig(setup), setup)]);
  return responses.length > 0;
}

/** Returns the reason if the rebuild was refused, which changes nothing. */
async function rebuild(setup: OpenSetup, damage: KvraftError | null): Promise<OpenServer | string> {
  const purpose = damage === null ? { discards: true } : { repairs: damage.message };
  try {
    return await openServer({ ...setup, rebuild: true, ...purpose, knownDamage: undefined });
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'UNREACHABLE') return error.message;
    throw error;
  }
}
