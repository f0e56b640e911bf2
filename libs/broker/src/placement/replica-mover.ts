import { type Clock, delay } from '@sluice/foundation'
import { isHolder, type MoveReport, type PartitionInfo, wantedReplicas } from '@sluice/metadata'
import type { Configuration, ConfigurationChange, NodeId, RaftGroup } from '@sluice/raft'
import type { Logger } from 'pino'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** A new move is checked frequently for this long. One that takes longer is copying data, or waiting for a broker. */
const NEW_MOVE_MS = 10_000
/** The pause between checks grows with the number of new moves, so that they share reports. */
const PAUSE_MS_MIN = 20
const PAUSE_MS_PER_MOVE = 0.25
/** The time between checks of all moves. A member has caught up if it lags by no more than this. */
const ROUND_MS = 200
/** A report is repeated if this broker's metadata does not reflect it after this long. */
const REPORT_MS = 1000

export interface GroupView {
  readonly configuration: Configuration
  /** True if no configuration change is in progress. */
  readonly isCommitted: boolean
  /**
   * The members that have reached a recent commit index. Empty unless the current configuration was already committed
   * at that index.
   */
  readonly caughtUp: ReadonlySet<number>
}

export type MoveStep =
  | { readonly kind: 'wait' }
  | { readonly kind: 'change'; readonly to: ConfigurationChange }
  /** `isSettled` is true once every member has the new configuration. */
  | { readonly kind: 'done'; readonly isSettled: boolean }

/** A Raft group's committed configuration and commit index at a recent check of its replica move. */
interface SeenGroup {
  readonly configuration: Configuration
  readonly commit: number
  readonly atMs: number
}

type MovingReplica = Pick<PartitionReplica, 'info' | 'group'>

interface MoverParts {
  readonly brokerId: number
  readonly replicas: {
    get(groupId: number): MovingReplica | undefined
    /** Returns the replicas that have ever had a move. */
    moved(): Iterable<MovingReplica>
  }
  readonly report: (reports: readonly MoveReport[]) => Promise<void>
  readonly clock: Clock
  readonly logger: Logger
}

const WAIT: MoveStep = { kind: 'wait' }

/**
 * Returns the next step that changes a Raft group's current members to the replicas that the metadata lists. New
 * members join as learners. Once they have caught up, one joint configuration promotes them and removes the old
 * members, so fault tolerance never drops.
 *
 * Every configuration carries the id of its replica move. A leader whose metadata is older than the Raft group's log
 * does nothing, so a cancelled move is never restarted.
 */
export function nextMoveStep(group: GroupView, partition: PartitionInfo): MoveStep {
  const { configuration, isCommitted, caughtUp } = group
  const moveId = moveIdOf(configuration)
  if (!isCommitted || configuration.votersOutgoing.length > 0 || moveId > partition.moveId) return WAIT
  const wanted = wantedReplicas(partition) as readonly number[] as readonly NodeId[]
  const { voters, learners } = configuration
  const missing = wanted.filter((id) => !voters.includes(id))
  const context = contextOf(partition.moveId)
  if (missing.length === 0 && voters.length === wanted.length && learners.length === 0) {
    if (moveId === partition.moveId)
      return { kind: 'done', isSettled: wanted.every((id) => caughtUp.has(id)) }
    return { kind: 'change', to: { voters: wanted, context } }
  }
  if (missing.some((id) => !learners.includes(id)) || learners.some((id) => !missing.includes(id)))
    return { kind: 'change', to: { voters, learners: missing, context } }
  // A move that only removes replicas first commits an entry, to which only the members that are alive catch up.
  if (moveId !== partition.moveId) return { kind: 'change', to: { voters, learners, context } }
  if (missing.some((id) => !caughtUp.has(id))) return WAIT
  // Without a quorum of the new voters, the joint configuration could neither commit nor be rolled back.
  if (2 * wanted.filter((id) => caughtUp.has(id)).length <= wanted.length) return WAIT
  return { kind: 'change', to: { voters: wanted, context } }
}

/**
 * Changes the members of the Raft groups that this broker leads to match the metadata, one step at a time.
 *
 * A partition's leader checks a new move every 20 to 64 ms, and a broker gives a free snapshot slot to the oldest waiting
 * offer.
 */
export class ReplicaMover {
  readonly #parts: MoverParts
  /** When each new move started, by Raft group id. All times are on the monotonic clock. */
  readonly #started = new Map<number, number>()
  #seen = new Map<number, SeenGroup>()
  /** When a partition was last reported. Any change to its metadata replaces the key. */
  readonly #reported = new WeakMap<PartitionInfo, number>()

  constructor(parts: MoverParts) {
    this.#parts = parts
  }

  /** Returns true if one of the changed partitions has a move that this broker may have to carry out. */
  noteStarted(partitions: readonly PartitionInfo[]): boolean {
    const { brokerId, clock } = this.#parts
    const moving = partitions.filter((info) => info.move !== undefined && isHolder(info, brokerId))
    for (const { groupId } of moving) this.#started.set(groupId, clock.monotonic())
    return moving.length > 0
  }

  /** Checks every move, and continues until none is new. Call it every `ROUND_MS`, and when a move has started. */
  async run(signal: AbortSignal): Promise<void> {
    const { replicas, clock } = this.#parts
    for (let roundAtMs = -Infinity; ;) {
      if (clock.monotonic() - roundAtMs < ROUND_MS) await this.#check(this.#newMoves(), this.#seen)
      else {
        roundAtMs = clock.monotonic()
        await this.#check(replicas.moved(), new Map())
      }
      const count = this.#newMoves().length
      if (this.#started.size === 0) return
      await delay(Math.max(PAUSE_MS_MIN, Math.min(count * PAUSE_MS_PER_MOVE, ROUND_MS)), signal)
    }
  }

  /** Forgets the moves that have ended or are no longer new, and returns the open replicas of the others. */
  #newMoves(): readonly MovingReplica[] {
    const { replicas, clock } = this.#parts
    const moving = []
    for (const [groupId, startedMs] of this.#started) {
      const replica = replicas.get(groupId)
      const hasEnded = replica !== undefined && replica.info.move === undefined
      if (hasEnded || clock.monotonic() - startedMs > NEW_MOVE_MS) this.#started.delete(groupId)
      else if (replica !== undefined) moving.push(replica)
    }
    return moving
  }

  /** @param seen receives what the next check needs to know about these replicas */
  async #check(replicas: Iterable<MovingReplica>, seen: Map<number, SeenGroup>): Promise<void> {
    const nowMs = this.#parts.clock.monotonic()
    const reports: MoveReport[] = []
    for (const { info, group } of replicas) {
      if (info.moveId === 0 || !group.isLeader || !isMoveInProgress(info, group)) continue
      const { configuration, commit, isConfigurationCommitted } = group
      const known = this.#seen.get(info.groupId)
      const current = isConfigurationCommitted ? { configuration, commit, atMs: nowMs } : undefined
      const before = known?.configuration === configuration ? known : current
      if (before !== undefined && current !== undefined)
        seen.set(info.groupId, nowMs - before.atMs < ROUND_MS ? before : current)
      const step = nextMoveStep(viewOf(group, before), info)
      if (step.kind === 'change') this.#change(info, group, step.to)
      if (step.kind === 'done') reports.push(...this.#reportsOf(info, step.isSettled))
    }
    this.#seen = seen
    await this.#parts.report(reports)
  }

  #change({ name, moveId }: PartitionInfo, group: RaftGroup, to: ConfigurationChange): void {
    const { kind } = group.changeConfiguration(to)
    this.#parts.logger.info(
      { partition: name, moveId, voters: to.voters, learners: to.learners, outcome: kind },
      'changing the Raft configuration for a replica move',
    )
  }

  #reportsOf(info: PartitionInfo, isSettled: boolean): readonly MoveReport[] {
    const { clock } = this.#parts
    const { groupId, moveId, move } = info
    if (move === undefined && !isSettled) return []
    if (clock.monotonic() - (this.#reported.get(info) ?? -Infinity) < REPORT_MS) return []
    this.#reported.set(info, clock.monotonic())
    return [{ kind: move === undefined ? 'move-settled' : 'move-done', at: clock.now(), groupId, moveId }]
  }
}

function isMoveInProgress({ move, moveId, departed, departing }: PartitionInfo, group: RaftGroup): boolean {
  return (
    move !== undefined ||
    // A forced recovery can leave replicas as learners.
    group.configuration.learners.length > 0 ||
    moveIdOf(group.configuration) !== moveId ||
    (departed.length > 0 && departing.length === 0)
  )
}

function viewOf(group: RaftGroup, before: SeenGroup | undefined): GroupView {
  const { configuration } = group
  const caughtUp = new Set<number>()
  if (before !== undefined)
    for (const id of [...configuration.voters, ...configuration.learners]) {
      const progress = group.progress(id)
      // The leader has no progress entry for itself.
      if (progress === undefined || progress.match >= before.commit) caughtUp.add(id)
    }
  return { configuration, isCommitted: group.isConfigurationCommitted, caughtUp }
}

/** Encodes a move's id as the context of a Raft configuration. */
export function contextOf(moveId: number): Uint8Array {
  const bytes = new Uint8Array(4)
  new DataView(bytes.buffer).setUint32(0, moveId, true)
  return bytes
}

export function moveIdOf({ context }: Configuration): number {
  return context.length === 0 ? 0 : new DataView(context.buffer, context.byteOffset).getUint32(0, true)
}
