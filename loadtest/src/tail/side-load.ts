import type { Closers } from '@sluice/foundation'
import type { ClientProcess } from '../peers/client-process.js'
import type { Deployment } from '../peers/system.js'

export const SIDE_LOAD_NAMES = ['bulk', 'compaction', 'compression', 'backup'] as const
export type SideLoadName = (typeof SIDE_LOAD_NAMES)[number]

interface SideLoadParts {
  readonly deployment: Deployment
  readonly connect: () => Promise<ClientProcess>
  readonly closers: Closers
  readonly signal: AbortSignal
  /** The duration of the measurement. */
  readonly seconds: number
  readonly warmUpSeconds: number
}

/** Runs during the measurement, and describes the work that was done. @throws Error if none was */
type RunSideLoad = () => Promise<string>

/** Other work that a system does while its jobs are measured. */
export interface SideLoad {
  /** Settings for a Sluice cluster. */
  readonly env?: Readonly<Record<string, string>>
  /** Stores the load's data before the warm-up. */
  readonly prepare: (parts: SideLoadParts) => Promise<RunSideLoad>
}
