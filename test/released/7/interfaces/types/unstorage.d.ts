export { KvraftDriverOptions, KvraftDriver, kvraftDriver } from './declarations.js';
