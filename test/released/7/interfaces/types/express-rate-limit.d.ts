export { KvraftRateLimitOptions, KvraftRateLimitStore } from './declarations.js';
