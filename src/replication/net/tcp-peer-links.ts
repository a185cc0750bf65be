import type { MemberId } from '../raft/types.ts';
import type { Incumbent } from './clone-check.ts';
import type { QueuedChannel } from './transport.ts';
import type { TcpContext } from './tcp-context.ts';
import type { FrameSender } from './tcp-frame-sender.ts';
import { OutgoingLink } from './tcp-outgoing-link.ts';
import type { Address } from './tcp-sockets.ts';
import { StandbyLink } from './tcp-standby.ts';

interface PeerLinksHooks {
  /** Reports whether a member is connected through another address of its server. */
  readonly hasOther?: (member: MemberId) => boolean;
  /** Called when the control link has connected, before the handler is. */
  readonly onReached?: (member: MemberId) => void;
}

/**
 * The control and bulk links to one address of a server. Only the control link reports connection changes to
 * the handler.
 */
export class PeerLinks {
  readonly address: Address;
  readonly #links: Readonly<Record<QueuedChannel, OutgoingLink>>;
  /** Exists while the control link is connected. */
  standby: StandbyLink | null = null;
  /** True from the loss of a connection until it is re-established or a refused reconnect has been reported. */
  #lost = false;

  constructor(
    context: TcpContext,
    serverId: number,
    address: Address,
    { hasOther = () => false, onReached }: PeerLinksHooks = {},
  ) {
    const { handler } = context;
    this.address = address;
    const control = new OutgoingLink(
      context,
      { serverId, channel: 'control', address },
      {
        onEstablished: ({ member }) => {
          this.#lost = false;
          this.standby = new StandbyLink(context, serverId, address);
          onReached?.(member);
          handler.onConnected(member);
        },
        onLost: () => {
          this.#lost = true;
          this.standby?.close();
          this.standby = null;
          handler.onDisconnected(serverId, false);
        },
        onRefusedByMachine: () => {
          if (!this.#lost) return;
          this.#lost = false;
          handler.onDisconnected(serverId, true);
        },
        hasOther,
      },
    );
    const nothing = (): void => undefined;
    const bulk = new OutgoingLink(
      context,
      { serverId, channel: 'bulk', address },
      { onEstablished: nothing, onLost: nothing, onRefusedByMachine: nothing, hasOther },
    );
    this.#links = { control, bulk };
  }

  get connected(): boolean {
    return this.#links.control.sender !== null;
  }

  /** The connected member, or `NO_MEMBER` while disconnected. */
  get member(): MemberId {
    return this.#links.control.member;
  }

  get incumbent(): Incumbent | null {
    return this.#links.control.incumbent;
  }

  /** Returns the sender for a channel, or null unless that channel is connected to the member `to`. */
  senderTo(to: MemberId, channel: QueuedChannel): FrameSender | null {
    const link = this.#links[channel];
    return link.member === to ? link.sender : null;
  }

  hurry(): void {
    this.#links.control.hurry();
    this.#links.bulk.hurry();
    this.standby?.hurry();
  }

  /** The standby link is replaced with the control link. */
  renew(): void {
    this.#links.control.renew();
    this.#links.bulk.renew();
  }

  /** Keeps the connections open although the peer does not answer their keepalives. */
  excuseSilence(): void {
    this.#links.control.sender?.excuseSilence();
    this.#links.bulk.sender?.excuseSilence();
  }

  tick(hasAcknowledged: boolean): void {
    // On a slow link, a keepalive can wait behind megabytes that the kernel has accepted.
    if (hasAcknowledged) this.#links.bulk.sender?.excuseSilence();
    this.#links.control.tick();
    this.#links.bulk.tick();
    this.standby?.tick();
  }

  close(): void {
    this.#links.control.close();
    this.#links.bulk.close();
    this.standby?.close();
  }
}
