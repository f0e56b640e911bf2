import { statfsSync } from 'node:fs'
import { availableParallelism, cpus, release, tmpdir, totalmem, type } from 'node:os'
import { BUILD_VERSION } from '@sluice/foundation'
import { IS_SMOKE_RUN } from './smoke.js'

export interface Machine {
  readonly sluice: string
  readonly node: string
  readonly cores: number
  readonly processor: string
  readonly memoryGib: number
  readonly system: string
}

export function thisMachine(): Machine {
  return {
    sluice: BUILD_VERSION,
    node: process.version,
    cores: availableParallelism(),
    processor: cpus()[0]?.model.trim() ?? 'unknown',
    memoryGib: Math.round(totalmem() / 1024 ** 3),
    system: `${type()} ${release()}`,
  }
}

export function describeMachine({ sluice, node, cores, processor, memoryGib, system }: Machine): string {
  return `Sluice ${sluice}, Node ${node}, ${cores} cores of ${processor}, ${memoryGib} GiB, ${system}`
}

const TMPFS = 0x0102_1994

/** Returns false for a directory on tmpfs, where fsync has no effect and results say nothing about disks. */
export function syncsReachDisk(directory = tmpdir()): boolean {
  return statfsSync(directory).type !== TMPFS
}

/** @throws Error if the temporary directory is on tmpfs, because such results must not be published */
export function requireDisk(): void {
  if (!IS_SMOKE_RUN && !syncsReachDisk())
    throw new Error(
      'The data would be on tmpfs, where fsync has no effect. Set TMPDIR to a directory on a disk.',
    )
}
