export { RateLimiterKvraftOptions, RateLimiterKvraft } from './declarations.js';
