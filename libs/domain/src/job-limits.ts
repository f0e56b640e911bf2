/** As JSON in UTF-8. */
export const JOB_RESULT_BYTES_MAX = 64 * 1024
export const JOB_PROGRESS_BYTES_MAX = 1024
/** In characters. */
export const WORKER_NAME_MAX = 64
