/** The kvraft client, and embedded servers that run inside the calling program. */
export * from './client/index.ts';
export * from './server/embedded/index.ts';
