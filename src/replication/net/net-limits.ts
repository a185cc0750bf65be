import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** Limits for peer connections, in addition to the general `limits`. */
export const netLimits = {
  /** The maximum size of a hello or its response. */
  helloBytesMax: 4 * KIB,
  /** The maximum frame size on the control channel, which carries only small messages. */
  controlFrameBytesMax: 64 * KIB,
  adminRequestBytesMax: 1 * MIB,
  adminResponseBytesMax: 16 * MIB,
  /** The size of one connection's send queue. Messages are dropped when it is full. */
  controlQueueBytesMax: 4 * MIB,
  bulkQueueBytesMax: 64 * MIB,
  /** The maximum bytes written to a socket but not yet accepted by the kernel, and the maximum size of one write. */
  socketBytesMax: 1 * MIB,
  writeBytesMax: 256 * KIB,
  /** The maximum bytes of responses that an incoming connection may leave unread. */
  unreadAnswerBytesMax: 64 * KIB,
  /**
   * The maximum number of incoming connections that have not completed the handshake. Beyond that, the oldest
   * is closed.
   */
  pendingHandshakesMax: 64,
  adminConnectionsMax: 64,
  /** The maximum length of a refusal reason. */
  reasonCharsMax: 500,
  /**
   * The interval of the housekeeping timer. The timeouts below count ticks, so a pause of this process counts
   * as only one.
   */
  tickMs: 1_000,
  connectTicksMax: 3,
  handshakeTicksMax: 5,
  /** An incoming connection is closed this long after its dialer was asked to replace it. */
  renewalTicksMax: 10,
  /** A connection that makes no progress for this long is closed. */
  silentTicksMax: 10,
  /** The longest time for which a peer can have a heartbeat repeated. It is the maximum of `diskStallMsMax`. */
  repeatMsMax: 600_000,
  reconnectMsMin: 50,
  reconnectMsMax: 2_000,
  /** A connection that stayed up this long resets the backoff, so the next attempt is immediate. */
  stableMsMin: 1_000,
  /** How long after its last attempt to connect a clone is still reported, and how many clones are. */
  cloneShownMs: 5_000,
  clonesShownMax: 16,
} as const;

assert(netLimits.controlFrameBytesMax <= netLimits.controlQueueBytesMax, 'a queue holds a control frame');
assert(limits.frameBytesMax <= netLimits.bulkQueueBytesMax, 'a queue holds the largest frame');
assert(netLimits.writeBytesMax <= netLimits.socketBytesMax, 'a socket holds a write');
