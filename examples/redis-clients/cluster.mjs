// The settings that sessions.mjs and locks.mjs share. Run those programs in a copy of `clients/app` from
// `kvraft init --secure`, which has the files `token` and `ca.pem`. If the servers have a SentinelPort, list
// that port. Without TLS or users, omit those options in the programs.
import { readFileSync } from 'node:fs';

export const sentinels = [
  { host: '10.0.0.10', port: 6379 },
  { host: '10.0.0.11', port: 6379 },
  { host: '10.0.0.12', port: 6379 },
];
export const username = 'app';
export const password = readFileSync('token', 'utf8');
export const ca = readFileSync('ca.pem');
