import { messageOf } from '@sluice/foundation'
import { bytesText } from '../../../terminal/amount-text.js'
import type { BrokerReport } from './broker-report.js'
import type { DiskProbe } from './disk-probe.js'
import type { CheckResult, Finding } from './finding.js'

/** Below that a broker takes no more messages, until there is twice as much. */
const NEARLY_FULL_BYTES = 256 * 1024 * 1024
/** Every message waits for a sync on a majority of the brokers. A hard disk takes about 10 ms. */
const SYNC_MS_MAX = 50

/**
 * Looks at the room on the disks of a data directory, and at how long they take to store something for good.
 * @param directories one on each disk that the cluster uses
 */
export async function checkDisks(directories: readonly string[], probe: DiskProbe): Promise<CheckResult> {
  const findings: Finding[] = []
  const summaries: string[] = []
  for (const directory of directories)
    try {
      const freeBytes = await probe.freeBytes(directory)
      if (freeBytes < 2 * NEARLY_FULL_BYTES) findings.push(fullDisk(directory, directory, freeBytes))
      const syncMs = median(await probe.syncTimesMs(directory))
      if (syncMs > SYNC_MS_MAX) findings.push(slowDisk(directory, syncMs))
      summaries.push(`${bytesText(freeBytes)} free, a sync takes ${syncMs.toFixed(1)} ms`)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      const isFull = code === 'ENOSPC' || code === 'EDQUOT'
      if (!isFull) findings.push(unusableDisk(directory, messageOf(error)))
      else if (findings.at(-1)?.subject !== directory) findings.push(fullDisk(directory, directory, 0))
    }
  const isSkipped = directories.length === 0
  return { findings, isSkipped, summary: isSkipped ? 'no data directory yet' : summaries.join('; ') }
}

/** Looks at the room that the brokers report, where their disks are on other machines. */
export function checkReportedDisks(brokers: readonly BrokerReport[]): CheckResult {
  const free = brokers.flatMap(({ view }) =>
    view === undefined || view.disk === null ? [] : [{ id: view.broker_id, bytes: view.disk.free_bytes }],
  )
  const least = Math.min(...free.map(({ bytes }) => bytes))
  return {
    findings: free
      .filter(({ bytes }) => bytes < 2 * NEARLY_FULL_BYTES)
      .map(({ id, bytes }) => fullDisk(`broker/${id}`, `The disk of broker ${id}`, bytes)),
    isSkipped: free.length === 0,
    summary: free.length === 0 ? 'no broker tells its room' : `${bytesText(least)} free, or more`,
  }
}

function fullDisk(subject: string, name: string, freeBytes: number): Finding {
  return {
    code: 'disk-full',
    subject,
    problem: `${name} has ${bytesText(freeBytes)} left. Below 256 MiB brokers take no messages, and go on at 512 MiB.`,
    remedy: 'Free some room, enlarge the disk, or give topics a shorter retention ("sluice topic alter").',
  }
}

function slowDisk(directory: string, syncMs: number): Finding {
  return {
    code: 'disk-slow',
    subject: directory,
    problem: `The disk of ${directory} takes ${Math.round(syncMs)} ms to store 4 KiB for good (fdatasync), and every message waits for that.`,
    remedy: `Move the data directory to a disk of this machine that takes less than ${SYNC_MS_MAX} ms, or find what else keeps this one busy.`,
  }
}

function unusableDisk(directory: string, reason: string): Finding {
  return {
    code: 'disk-unusable',
    subject: directory,
    problem: `Nothing can be written in ${directory}: ${reason}.`,
    remedy: 'Let the user that runs the cluster write there, or name another directory with --data-dir.',
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0
}
