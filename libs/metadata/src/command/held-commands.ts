import type { MetadataCommand } from './command.js'

/** The commands that lead to the raise: brokers must register, and a cluster without a quorum must be recovered. */
const ADMITTED: ReadonlySet<MetadataCommand['kind']> = new Set([
  'bootstrap',
  'update-broker',
  'raise-held-level',
  'begin-recovery',
  'recover-partitions',
  'end-recovery',
])

/** Returns true if the metadata leader proposes this command while the cluster is below `RUNNING_LEVELS`. */
export function isAdmittedWhileHeld({ kind }: MetadataCommand): boolean {
  return ADMITTED.has(kind)
}
