import { Kvm } from '@nats-io/kv';
import { connect as connectToNats } from '@nats-io/transport-node';
import { connect } from '#dist/client/index.js';
import type { System } from '../systems/system.ts';

/** A store's typed client, as applications use it. */
export interface Caller {
  put(key: string, value: Uint8Array): Promise<unknown>;
  get(key: string): Promise<Uint8Array | null>;
  close(): Promise<unknown>;
}

export function openCaller({ name, ports }: System): Promise<Caller> {
  const servers = ports.map((port) => `127.0.0.1:${port}`);
  return name === 'nats' ? callNats(servers) : callKvraft(servers);
}

async function callKvraft(servers: string[]): Promise<Caller> {
  const client = await connect({ servers });
  return {
    put: (key, value) => client.put(key, value),
    get: async (key) => (await client.get(key))?.value ?? null,
    close: () => client.close(),
  };
}

async function callNats(servers: string[]): Promise<Caller> {
  const connection = await connectToNats({ servers });
  const bucket = await new Kvm(connection).create('bench', { replicas: servers.length });
  return {
    put: (key, value) => bucket.put(key, value),
    get: async (key) => (await bucket.get(key))?.value ?? null,
    close: () => connection.close(),
  };
}
