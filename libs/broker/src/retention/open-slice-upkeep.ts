import type { TopicSettings } from '@sluice/domain'
import type { MemberParts } from '../member-parts.js'
import { sliceSpace } from '../health/disk-space.js'
import { BackgroundCompression } from './background-compression.js'
import { SpaceReclamation } from './space-reclamation.js'

interface Needs extends Pick<MemberParts, 'config' | 'stores' | 'clock'> {
  readonly storedVersion: () => string
  readonly sizeVersion: () => string
  readonly settingsOf: (topic: string) => TopicSettings
  readonly isGone: (groupId: number) => boolean
}

/** Reclamation and compression share one `Slices`, which makes them take turns. */
export function openSliceUpkeep({
  config,
  stores,
  clock,
  storedVersion,
  sizeVersion,
  settingsOf,
  isGone,
}: Needs): {
  readonly reclamation: SpaceReclamation
  readonly compression: BackgroundCompression
} {
  const { compressAfterMs: afterMs, compressionCpuPercent: cpuPercent } = config
  const compresses = config.compression === 'auto' && stores.postgres?.compression === 'off' && cpuPercent > 0
  const slices = stores.postgres?.openSlices({
    space: () => sliceSpace(config),
    isGone,
    compression: compresses ? { afterMs, retentionOf: settingsOf, clock } : undefined,
  })
  return {
    reclamation: new SpaceReclamation({ config, stores, slices, storedVersion, sizeVersion }),
    compression: new BackgroundCompression({ slices, cpuPercent, storedVersion, clock }),
  }
}
