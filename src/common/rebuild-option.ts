/** How messages refer to the rebuild option, on the command line and in the API. */
export const REBUILD_OPTION = '--rebuild (in a program: rebuild: true)';
