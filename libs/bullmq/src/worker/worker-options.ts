import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import type { WorkOptions } from '@sluice/client'
import type { WorkerOptions } from 'bullmq'
import type { Notes } from '../queue/notes.js'
import { globalRateOf, perSecond } from '../queue/rate-limit.js'
import { DAY_MS } from '../queue/side-topic.js'
import { rejectUnsupported } from '../rules/option-table.js'

export function checkWorkerOptions(options: WorkerOptions): void {
  rejectUnsupported.worker(options)
  if (options.limiter) perSecond(options.limiter)
}

export function lockMsOf({ lockDuration = 30_000 }: WorkerOptions): number {
  return lockDuration
}

export function leaseMsOf(options: WorkerOptions): number {
  return Math.min(Math.max(Math.ceil(lockMsOf(options)), 1000), DAY_MS)
}

/**
 * Returns how many crashes a job survives: one more than `maxStalledCount`, unless that is 0. The broker runs a job
 * alone once it has no stall left, so that it cannot fail because of another job. With the extra stall, the runs that
 * `maxStalledCount` allows share the worker with other jobs, as on Redis.
 */
export function crashesMaxOf({ maxStalledCount = 1 }: WorkerOptions): number {
  return maxStalledCount < 1 ? 0 : Math.floor(maxStalledCount) + 1
}

export function groupOptionsOf(options: WorkerOptions, notes: Notes): WorkOptions {
  const { concurrency = 1, maxStalledCount = 1, limiter } = options
  return {
    leaseMs: leaseMsOf(options),
    maxStalls: Math.min(crashesMaxOf(options), 100),
    // The prefetch is capped, because the extra stall of `crashesMaxOf()` would otherwise let it grow. A busy worker
    // has up to two native handlers for each of its own.
    aheadMax: maxStalledCount < 2 ? Math.min(2 * Math.ceil(concurrency), 1000) : undefined,
    rateLimit: globalRateOf(notes) ?? (limiter ? perSecond(limiter) : undefined),
  }
}

/** Returns the native worker's name. It is unique, so that a job's status tells which worker has an attempt. */
export function workerNameOf({ name }: WorkerOptions): string {
  const suffix = randomBytes(4).toString('hex')
  return name === undefined
    ? `${hostname().slice(0, 40)}:${process.pid}:${suffix}`
    : `${name.slice(0, 55)}@${suffix}`
}
