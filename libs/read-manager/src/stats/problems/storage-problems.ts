import { type BrokerStats, skipCommand } from '@sluice/contracts'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { durationText } from './amount-text.js'
import type { Problem } from './problem.js'

type Damage = NonNullable<BrokerStats['damage']>[number]

/** The window of the alert SluiceStorageDamaged. */
const RECENT_MS = 3_600_000
/** A repair usually takes seconds. */
const REPAIR_MS_MAX = 60_000

/** Reports the worst damage in each broker's database. Brokers list it first. */
export function damagedStorage(snapshot: Snapshot): readonly Problem[] {
  return reportsOf(snapshot).flatMap(({ id, stats }): readonly Problem[] => {
    const [damage] = stats.damage ?? []
    if (damage === undefined) return []
    const { state, groupId, ageMs } = damage
    const hasEnded = state === 'repaired' || state === 'skipped'
    if (hasEnded && ageMs >= RECENT_MS) return []
    const info = groupId === undefined ? undefined : snapshot.partitions.get(groupId)?.info
    return [
      {
        kind: 'storage_damaged',
        severity: state === 'lost' || (!hasEnded && ageMs > REPAIR_MS_MAX) ? 'error' : 'warning',
        summary: `The database of broker ${id} ${hasEnded ? 'was' : 'is'} damaged`,
        detail: `${describe(damage, info)} Check the disk and memory of broker ${id}.`,
        broker_id: id,
        ...(info !== undefined && { topic: info.topic }),
      },
    ]
  })
}

function describe(
  { state, table, from = 0, to = 0, reason, ageMs }: Damage,
  info: { readonly name: string; readonly topic: string } | undefined,
): string {
  const partition = info?.name ?? 'a partition'
  const subject =
    table === undefined ? `Offsets ${from} to ${to - 1} of ${partition}` : `Rows of the table ${table}`
  if (state === 'repaired') return `${subject} were repaired ${durationText(ageMs)} ago.`
  if (state === 'skipped') return `${subject} were lost, and were skipped ${durationText(ageMs)} ago.`
  if (state === 'repairing') return `${subject} are not repaired yet: ${reason}.`
  if (table === undefined)
    return `${subject} are intact on no replica. Restore a backup, or give them up with "${skipCommand(info?.topic ?? '<topic>')}".`
  return `${subject} are unreadable, and no other replica has sent the state of ${partition}. Start its other replicas. If it has none, run "sluice backup --url" before this broker restarts, and restore that backup or delete the topic.`
}
