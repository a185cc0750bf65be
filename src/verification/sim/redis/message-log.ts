/** What publishers sent to one channel, and what its subscribers received. */

export interface Published {
  readonly payload: string;
  readonly callMs: number;
  /** Infinity unless the message was acknowledged. */
  returnMs: number;
  isRefused: boolean;
  /** Equal for the messages of one pipeline, which must arrive in order. */
  readonly pipeline: object;
}

/** The subscription of one connection. */
export interface Subscription {
  readonly name: string;
  readonly callMs: number;
  confirmedMs: number;
  readonly payloads: string[];
}

export class MessageLog {
  readonly #published = new Map<string, Published>();
  readonly #subscriptions: Subscription[] = [];

  publish(callMs: number, pipeline: object): Published {
    const payload = `message${this.#published.size}`;
    const message = { payload, callMs, returnMs: Infinity, isRefused: false, pipeline };
    this.#published.set(payload, message);
    return message;
  }

  subscribe(name: string, callMs: number): Subscription {
    const subscription = { name, callMs, confirmedMs: Infinity, payloads: [] };
    this.#subscriptions.push(subscription);
    return subscription;
  }

  /** Checks that each subscriber received a gapless part of one linearizable sequence. Returns the violation, or null. */
  check(): string | null {
    const successors = new Map<string, string>();
    for (const subscription of this.#subscriptions) {
      const { name, payloads } = subscription;
      const wrong = this.#checkAlone(subscription);
      if (wrong !== null) return `the subscriber ${name} ${wrong}`;
      for (const [at, next] of payloads.slice(1).entries()) {
        const payload = payloads[at] as string;
        const known = successors.get(payload) ?? next;
        if (known !== next)
          return `after ${payload}, the subscriber ${name} received ${next} and another ${known}`;
        successors.set(payload, next);
      }
    }
    return null;
  }

  #checkAlone({ callMs, confirmedMs, payloads }: Subscription): string | null {
    const received = new Set<Published>();
    let latest: Published | undefined;
    for (const payload of payloads) {
      const message = this.#published.get(payload);
      if (message === undefined || message.isRefused) return `received ${payload}, which was not published`;
      if (received.has(message)) return `received ${payload} twice`;
      if (message.returnMs < callMs) return `received ${payload}, which was published before it subscribed`;
      if (latest !== undefined && precedes(message, latest))
        return `received ${payload} after ${latest.payload}`;
      received.add(message);
      if (message.callMs > (latest?.callMs ?? -1)) latest = message;
    }
    for (const message of this.#published.values()) {
      const isDue = message.callMs > confirmedMs && message.returnMs < Infinity;
      if (isDue && !received.has(message) && latest !== undefined && precedes(message, latest))
        return `missed ${message.payload}, although its connection stayed open`;
    }
    return null;
  }
}

const precedes = (a: Published, b: Published): boolean =>
  a.returnMs < b.callMs || (a.pipeline === b.pipeline && a.callMs < b.callMs);
