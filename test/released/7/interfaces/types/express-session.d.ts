export { KvraftSessionOptions, KvraftSessionStore } from './declarations.js';
