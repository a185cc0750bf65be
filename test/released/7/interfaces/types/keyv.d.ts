export { KeyvKvraftOptions, KeyvKvraft } from './declarations.js';
