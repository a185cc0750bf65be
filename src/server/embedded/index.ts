export { createServer, type CreateServerOptions, type ServerAloneOptions } from './create-server.ts';
export type { EmbeddedClientOptions, EmbeddedServer } from './embedded-server.ts';
