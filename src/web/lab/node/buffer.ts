/** A browser replacement for Node's global `Buffer`. */
export { Buffer } from 'buffer/';
