/** The sizes at which the log files of a data directory are rotated to `<name>.1`. */
export const LOG_FILE_BYTES_MAX = { service: 64 * 1024 * 1024, postgres: 16 * 1024 * 1024 } as const
