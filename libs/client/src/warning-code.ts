/** The code of a process warning: one of the library's own, or a warning of the cluster with the prefix `SLUICE_`. */
export type WarningCode = LibraryWarningCode | `SLUICE_${string}`

/** `docs/reference/error-codes.md` lists these codes. */
type LibraryWarningCode =
  /** A cluster at feature level 11 has accepted an ambiguous cron expression or time zone, which level 12 rejects. The warning says what to write instead. */
  | 'SLUICE_AMBIGUOUS_SCHEDULE'
  /** A BullMQ rate limit spaces jobs by more than a second, where Redis would start them in a burst. */
  | 'SLUICE_BULLMQ_NO_BURST'
  /** BullMQ is newer than the version with which this Sluice was tested, so its new options may be ignored. */
  | 'SLUICE_BULLMQ_UNTESTED'
  /** A BullMQ queue stays on Redis, although the application has switched to `sluice/bullmq`. The warning names the cause. */
  | 'SLUICE_BULLMQ_NOT_SWITCHED'
  /** A worker with `from: { group }` is waiting for the running jobs of that group to end. */
  | 'SLUICE_GROUP_TAKEOVER'
  /** The inbox's schema in the application's database is outdated. Run the SQL that `sluice outbox sql` prints. */
  | 'SLUICE_OLD_SCHEMA'
  /** A handler waits for the result of its own job, which cannot finish before the handler does. For another group's job, pass `{ group }` to `job()`. */
  | 'SLUICE_OWN_RESULT'
  /** A BullMQ queue lacks settings that its access key cannot apply. Open it once with a key that has `admin`. */
  | 'SLUICE_BULLMQ_INCOMPLETE'
  /** A default retention can delete the updated data of a queue that the BullMQ backend may not change, or the jobs of one without a group. Set or remove the topic's limits. */
  | 'SLUICE_BULLMQ_DEFAULT_RETENTION'
  /** A BullMQ worker cannot apply `removeOnFail`, because its access key lacks `admin`. */
  | 'SLUICE_BULLMQ_JOBS_KEPT'
