export {
  NextCacheOptions,
  NextCacheHandler,
  createCacheHandler,
  NextUseCacheHandler,
  createUseCacheHandler,
} from './declarations.js';
