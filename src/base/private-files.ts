/** Permissions for files and directories that hold keys and values, which other local users must not read. */
export const PRIVATE_FILE = 0o600;
export const PRIVATE_DIRECTORY = 0o700;
