import { readFileSync } from 'node:fs'
import type { CheckResult } from './finding.js'

/** A process needs a few dozen for itself, and one for every connection of a client. */
const OPEN_FILES_MIN = 4096

export interface LimitedProcess {
  readonly name: string
  /** Files and connections that it may have open at once; undefined when the system does not tell. */
  readonly openFilesMax: number | undefined
}

export function checkOpenFiles(processes: readonly LimitedProcess[]): CheckResult {
  const known = processes.flatMap(({ name, openFilesMax }) =>
    openFilesMax === undefined ? [] : [{ name, openFilesMax }],
  )
  const [lowest] = known.toSorted((a, b) => a.openFilesMax - b.openFilesMax)
  if (lowest === undefined)
    return { findings: [], isSkipped: true, summary: 'this system does not tell the limit' }
  if (lowest.openFilesMax >= OPEN_FILES_MIN)
    return { findings: [], summary: `${lowest.openFilesMax} may be open at once` }
  return {
    findings: [
      {
        code: 'open-files-low',
        subject: lowest.name,
        problem: `${lowest.name} may have only ${lowest.openFilesMax} files and connections open at once.`,
        remedy: `Raise the limit to ${OPEN_FILES_MIN} or more, with "ulimit -n", LimitNOFILE= of systemd or --ulimit of Docker, and start the cluster again.`,
      },
    ],
    summary: '',
  }
}

/** The limit of a process; that of this one also on systems without `/proc`. */
export function openFilesMaxOf(pid: number): number | undefined {
  try {
    const [, soft] =
      /^Max open files +([0-9]+|unlimited)/m.exec(readFileSync(`/proc/${pid}/limits`, 'utf8')) ?? []
    return soft === undefined ? undefined : numberOf(soft)
  } catch {
    return pid === process.pid ? ownOpenFilesMax() : undefined
  }
}

function ownOpenFilesMax(): number | undefined {
  const { userLimits } = process.report.getReport() as {
    readonly userLimits?: { readonly open_files?: { readonly soft?: number | string } }
  }
  const soft = userLimits?.open_files?.soft
  return soft === undefined ? undefined : numberOf(soft)
}

function numberOf(limit: number | string): number {
  return limit === 'unlimited' ? Number.POSITIVE_INFINITY : Number(limit)
}
