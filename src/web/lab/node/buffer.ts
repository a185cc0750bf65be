/** Takes the place of Node's global `Buffer` in the browser. */
export { Buffer } from 'buffer/';
