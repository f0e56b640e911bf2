/**
 * The worker options for pg-boss. A pg-boss worker fetches one batch per polling interval, so with the default batch of
 * one job the benchmark would measure only that interval. These batches are large enough for PostgreSQL to be the limit.
 */
export const PG_BOSS_WORK_OPTIONS = { batchSize: 500, pollingIntervalSeconds: 0.5 } as const
