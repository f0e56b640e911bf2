import type { Clock, delay } from '@sluice/foundation'
import { isInOrAfterMaintenance } from './problems/maintenance-problems.js'
import type { PartitionSnapshot, Snapshot } from './snapshot.js'

/** How long a finding must last before it is reported. It is also the time in which a broker must respond. */
export const CONFIRM_MS = 3000
const FIRST_PAUSE_MS = 100

/**
 * Confirms the findings that a leadership transfer or a restart also causes for a moment. The brokers respond at
 * different times, so one snapshot can miss both the old and the new leader of a partition.
 */
export class Doubts {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #delay: typeof delay
  /** The doubts that have lasted for `CONFIRM_MS`, and have been in every snapshot since. */
  #confirmed = new Set<string>()

  constructor(clock: Pick<Clock, 'monotonic'>, wait: typeof delay) {
    this.#clock = clock
    this.#delay = wait
  }

  /** Forgets the findings that have ended. Call it for every snapshot. */
  observe(snapshot: Snapshot): void {
    if (this.#confirmed.size > 0) this.#confirmed = new Set(among(doubtsOf(snapshot), this.#confirmed))
  }

  /** Takes snapshots until one has no new doubt, or `CONFIRM_MS` have passed. A confirmed outage causes no delay. */
  async resolve(take: () => Promise<Snapshot>): Promise<Snapshot> {
    const deadline = this.#clock.monotonic() + CONFIRM_MS
    let snapshot = await take()
    let doubts = doubtsOf(snapshot)
    let lasting = doubts
    for (let pauseMs = FIRST_PAUSE_MS; doubts.some((one) => !this.#confirmed.has(one)); pauseMs *= 2) {
      const leftMs = Math.max(deadline - this.#clock.monotonic(), 0)
      await this.#delay(Math.min(pauseMs, leftMs))
      snapshot = await take()
      doubts = doubtsOf(snapshot)
      lasting = among(lasting, new Set(doubts))
      if (leftMs > pauseMs) continue
      for (const one of lasting) this.#confirmed.add(one)
      return this.#withoutBriefElections(snapshot)
    }
    return snapshot
  }

  #withoutBriefElections(snapshot: Snapshot): Snapshot {
    const partitions = new Map(snapshot.partitions)
    for (const [raftGroupId, partition] of partitions)
      if (isElecting(partition, snapshot) && !this.#confirmed.has(electionOf(raftGroupId)))
        partitions.set(raftGroupId, { ...partition, health: 'unknown' })
    return { ...snapshot, partitions }
  }
}

function doubtsOf(snapshot: Snapshot): readonly string[] {
  const { brokers, partitions, lacksKafkaGroups } = snapshot
  const doubts = lacksKafkaGroups ? ['Kafka groups'] : []
  for (const [id, report] of brokers) {
    if (report === 'unreported') doubts.push(`statistics of ${id}`)
    // The connections to a restarted broker can be missing even after its maintenance has ended.
    const hasJustLeft = isInOrAfterMaintenance(snapshot, id) && snapshot.maintenance.get(id)?.isOn === false
    if (report === 'down' && hasJustLeft) doubts.push(`connection to ${id}`)
    for (const peer of typeof report === 'string' ? [] : (report.links?.broken ?? []))
      if (isInOrAfterMaintenance(snapshot, id) || isInOrAfterMaintenance(snapshot, peer))
        doubts.push(`link from ${id} to ${peer}`)
  }
  for (const [raftGroupId, partition] of partitions)
    if (isElecting(partition, snapshot)) doubts.push(electionOf(raftGroupId))
    // A new leader does not know yet which followers are in sync.
    else if (
      partition.health === 'under-replicated' &&
      partition.missing.some((id) => brokers.get(id) !== 'down')
    )
      doubts.push(`followers of ${raftGroupId}`)
  return doubts
}

/** True if a partition has no leader, although a majority of its replicas responds. */
function isElecting({ health, info: { replicas } }: PartitionSnapshot, { brokers }: Snapshot): boolean {
  return (
    health === 'leaderless' &&
    2 * replicas.filter((id) => brokers.get(id) === 'down').length < replicas.length
  )
}

function electionOf(raftGroupId: number): string {
  return `leader of ${raftGroupId}`
}

function among(doubts: readonly string[], others: ReadonlySet<string>): readonly string[] {
  return doubts.filter((one) => others.has(one))
}
