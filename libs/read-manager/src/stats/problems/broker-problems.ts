import type { BrokerStats, LimitUsage } from '@sluice/contracts'
import { bytesText } from '@sluice/foundation'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { counted, durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

/** A limit is reported when more than this share of it is used. */
const USED_SHARE_MAX = 0.8
/** The threshold of the alert SluiceDatabaseBehind. */
const UNFLUSHED_SHARE_MAX = 0.5
/** Reaching these limits evicts idle groups or ids instead of rejecting new ones. */
const EVICTING: ReadonlySet<string> = new Set([
  'kafka_groups_per_coordinator',
  'kafka_group_bytes_per_coordinator',
  'transactional_ids_per_coordinator',
  'transaction_bytes_per_coordinator',
])
/** The effects of the limits that reject nothing when they are reached. */
const DEGRADATIONS: ReadonlyMap<string, string> = new Map([
  [
    'prioritised_jobs_per_partition',
    'At the limit, delivery continues, but newer jobs cannot overtake the waiting ones, whatever their priority.',
  ],
])
/** The threshold of the alert SluiceDiskNearlyFull. */
const FREE_SHARE_MIN = 0.1
const DISK_ADVICE = 'Lower the retention of topics, delete topics, or enlarge the disk.'

export function brokerProblems(snapshot: Snapshot): readonly Problem[] {
  const problems = [...snapshot.brokers].flatMap(([id, report]) => {
    if (report === 'down' && snapshot.joiningIds.includes(id)) return [abandonedJoin(id)]
    if (report === 'down') return [brokerDown(id, snapshot)]
    if (report === 'unreported') return []
    return [rejected, diskSpace, database].flatMap((rule) => rule(id, report) ?? [])
  })
  const limits = reportsOf(snapshot)
    .flatMap(({ id, stats }) =>
      (stats.limits ?? []).map((usage) => ({ id, usage, share: usage.used / usage.max })),
    )
    .filter(
      ({ usage, share }) => share > (usage.name === 'unflushed_bytes' ? UNFLUSHED_SHARE_MAX : USED_SHARE_MAX),
    )
    .sort((a, b) => b.share - a.share)
    .filter(({ usage }, i, all) => i === all.findIndex((other) => other.usage.name === usage.name))
  return [...problems, ...limits.map(({ id, usage }) => limitUsage(id, usage))]
}

function brokerDown(id: number, { partitions, leavingIds }: Snapshot): Problem {
  const held = [...partitions.values()].filter(({ info }) => info.replicas.some((replica) => replica === id))
  const advice = leavingIds.includes(id)
    ? 'It is being removed. A partition that has no quorum without it delays the removal until the broker returns with its data, a recovery is forced, or the topic is deleted.'
    : 'Check its process, its machine and the network. It catches up automatically when it returns.'
  return {
    kind: 'broker_down',
    severity: 'error',
    summary: `Broker ${id} does not respond`,
    detail: `It holds ${counted(held.length, 'replica', 'replicas')}. ${advice}`,
    broker_id: id,
  }
}

function abandonedJoin(id: number): Problem {
  return {
    kind: 'broker_down',
    severity: 'error',
    summary: `Broker ${id} does not respond`,
    detail: `It has not completed its join. Restart it to resume, or run "sluice broker remove ${id} --force".`,
    broker_id: id,
  }
}

function rejected(id: number, { rejection, disk }: BrokerStats): Problem | undefined {
  if (rejection === undefined || disk?.shortage !== undefined) return undefined
  return {
    kind: 'publishing_rejected',
    severity: 'error',
    summary: `Broker ${id} rejects new messages`,
    detail: `${rejection}. Check the broker's database, or reduce the publish rate.`,
    broker_id: id,
  }
}

function diskSpace(id: number, { disk }: BrokerStats): Problem | undefined {
  if (disk === undefined) return undefined
  const { user, freeBytes, totalBytes, freeBytesMin, shortage } = disk
  const free = `The ${user}'s disk has ${bytesText(freeBytes)} of ${bytesText(totalBytes)} free.`
  if (shortage !== undefined)
    return {
      kind: 'disk_space',
      severity: 'error',
      summary: `Broker ${id} rejects new messages, because its disk is full`,
      detail: `${free} ${DISK_ADVICE} Publishing then resumes automatically.`,
      broker_id: id,
    }
  if (freeBytes < freeBytesMin)
    return {
      kind: 'disk_space',
      severity: 'error',
      summary: `Broker ${id} is about to run out of disk space`,
      detail: `${free} While most brokers have space, it accepts messages until it fails. ${DISK_ADVICE}`,
      broker_id: id,
    }
  // On a small disk, publishing stops before the share is reached.
  if (freeBytes >= Math.max(FREE_SHARE_MIN * totalBytes, 2 * freeBytesMin)) return undefined
  return {
    kind: 'disk_space',
    severity: 'warning',
    summary: `Broker ${id} is low on disk space`,
    detail: `${free} Publishing stops below ${bytesText(freeBytesMin)}. ${DISK_ADVICE}`,
    broker_id: id,
  }
}

function database(id: number, { flushStall, databaseFailure }: BrokerStats): Problem | undefined {
  if (flushStall !== undefined)
    return {
      kind: 'flush_stalled',
      severity: 'error',
      summary: `Broker ${id} has been unable to write to its database for ${durationText(flushStall.durationMs)}`,
      detail: `Check its PostgreSQL server, and restart it if it hangs. The messages are safe in the broker's write-ahead log, but publishing stops when the backlog reaches its limit. The last error: ${flushStall.reason}`,
      broker_id: id,
    }
  if (databaseFailure === undefined) return undefined
  return {
    kind: 'database_failing',
    severity: 'error',
    summary: `The database of broker ${id} is unreachable or unsafe`,
    detail: `Check its PostgreSQL server. The last error: ${databaseFailure}`,
    broker_id: id,
  }
}

function limitUsage(id: number, { name, used, max, subject, remedy }: LimitUsage): Problem {
  const evicts = EVICTING.has(name)
  const degradation = DEGRADATIONS.get(name)
  const advice = [degradation ?? [], remedy ?? 'See the limits reference.'].flat().join(' ')
  const amountText = name.includes('bytes') ? bytesText : numberText
  return {
    kind: 'limit_usage',
    severity: used >= max && !evicts && degradation === undefined ? 'error' : 'warning',
    summary: `The limit ${name} is ${Math.floor((100 * used) / max)}% used`,
    detail: `Broker ${id} reports ${amountText(used)} of ${amountText(max)}${subject === undefined ? '' : ` for ${subject}`}. ${advice}`,
    broker_id: id,
  }
}
