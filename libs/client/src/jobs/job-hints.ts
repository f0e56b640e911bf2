/** Advice for the unknown options of a job's methods. */
export const JOB_HINTS = { group: 'Pass it to job(), as in job(id, { group }).' }
