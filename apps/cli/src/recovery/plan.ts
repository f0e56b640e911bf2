import { createHash } from 'node:crypto'
import type { GroupOrder, GroupView, PartitionPlace, RecoveryView } from '@sluice/contracts'
import { METADATA_GROUP } from '@sluice/domain'
import { bestSurvivor, lastTermOf, type NodeId, type SurvivorLog } from '@sluice/raft'
import { hasDiverged, recoveringMembers } from './rolled-back.js'

/** The new term must exceed any that a lost broker may have reached. */
const TERMS_SKIPPED = 1_000_000
/** The new move id must exceed any that the lost brokers may have started. */
const MOVES_SKIPPED = 1000

export const METADATA = 'metadata'
const PLAN_FORMAT = 1
const CREATED_LATER = 'its brokers have lost its creation, and learn of it from the recovered metadata'

/** The message is meant for the operator. */
export class RecoveryError extends Error {
  override readonly name = 'RecoveryError'
}

export interface Survivor {
  readonly address: string
  readonly view: RecoveryView
}

interface SurvivingReplica {
  readonly broker_id: number
  readonly last_index: number
  readonly last_term: number
  readonly commit: number
  /** The offset after the last message that the replica knows to be committed. */
  readonly end: number | null
  readonly newest_at: number | null
}

export interface GroupPlan extends GroupOrder {
  /** Id of the broker whose Raft log the other surviving replicas adopt. */
  readonly chosen: number
  /** The members before the recovery. */
  readonly members: readonly number[]
  readonly survivors: readonly SurvivingReplica[]
  readonly loss: string
}

/** A partition without a quorum that the recovery plan does not recover. */
interface LeftOut {
  readonly group_id: number
  readonly name: string
  readonly replicas: readonly number[]
  readonly why: string
}

export interface RecoveryPlan {
  readonly format: number
  /** A prefix of the checksum, which the operator enters as confirmation. */
  readonly id: string
  /** SHA-256 of all fields but `format`, `id` and `checksum`, which detects an edited plan. */
  readonly checksum: string
  readonly made_at: string
  readonly cluster_id: string
  readonly survivors: readonly {
    readonly broker_id: number
    readonly address: string
    readonly node_uuid: string
  }[]
  readonly lost: readonly { readonly broker_id: number; readonly address: string }[]
  /** Null if the metadata still has a quorum. */
  readonly metadata: GroupPlan | null
  readonly partitions: readonly GroupPlan[]
  /** Partitions without a usable surviving replica. */
  readonly gone: readonly LeftOut[]
  /**
   * Partitions whose replica a surviving broker can open only after this recovery plan is applied. They need a second
   * plan.
   */
  readonly later: readonly LeftOut[]
  /** Number of partitions that still have a quorum. */
  readonly untouched: number
}

interface Holder {
  readonly brokerId: number
  readonly group: GroupView
  readonly log: SurvivorLog
}

/** @throws RecoveryError if there is nothing to recover, or if it is too early to tell */
export function createPlan(survivors: readonly Survivor[], now: Date): RecoveryPlan {
  const views = survivors.map(({ view }) => view)
  const first = views[0]
  if (first === undefined) throw new RecoveryError('no broker responds: start the surviving brokers first')
  checkSame(views)
  checkSettled(views, METADATA)
  const known = informed(views)
  const alive = new Set(views.map((view) => view.broker_id))
  const lost = known.brokers.filter(({ broker_id: id }) => !alive.has(id))
  checkLost(views, lost)
  const lostIds = lost.map(({ broker_id: id }) => id)
  const metadata = decide(views, { group_id: METADATA_GROUP, name: METADATA }, lostIds)
  if (metadata.kind === 'gone')
    throw new RecoveryError(
      `no surviving broker has a usable replica of the cluster metadata: ${metadata.why}`,
    )
  const partitions: GroupPlan[] = []
  const gone: LeftOut[] = []
  const later: LeftOut[] = []
  let untouched = 0
  for (const { group_id, name, replicas, move_id } of known.partitions) {
    const decision = decide(views, { group_id, name, replicas, move_id }, lostIds)
    if (decision.kind === 'majority') untouched++
    // A survivor that cannot open its replica yet may have more data than the others.
    else if (isUnnamed(views, group_id)) later.push({ group_id, name, replicas, why: whyGone(views, name) })
    else if (decision.kind === 'force') partitions.push(decision.plan)
    else if (replicas.some((id) => isUnaware(views, id, group_id)))
      later.push({ group_id, name, replicas, why: CREATED_LATER })
    else gone.push({ group_id, name, replicas, why: decision.why })
  }
  if (metadata.kind === 'majority' && partitions.length === 0) {
    checkNoneStranded(views)
    if (lost.length === 0) throw new RecoveryError('every broker of the cluster responds: no broker is lost')
    throw new RecoveryError(
      gone.length === 0
        ? 'every Raft group has a quorum: there is nothing to recover'
        : `no replica survives of ${gone.map(({ name }) => name).join(', ')}, and every other Raft group has a quorum: there is nothing to recover`,
    )
  }
  const rest = {
    made_at: now.toISOString(),
    cluster_id: first.cluster_id,
    survivors: survivors.map(({ address, view: { broker_id, node_uuid } }) => ({
      broker_id,
      address,
      node_uuid,
    })),
    lost: lost.map(({ broker_id, host, port }) => ({ broker_id, address: `${host}:${port}` })),
    metadata: metadata.kind === 'force' ? metadata.plan : null,
    partitions,
    gone,
    later,
    untouched,
  }
  const checksum = checksumOf(rest)
  return { format: PLAN_FORMAT, id: checksum.slice(0, 12), checksum, ...rest }
}

function checksumOf(rest: object): string {
  return createHash('sha256').update(JSON.stringify(rest)).digest('hex')
}

/**
 * Parses a recovery plan file and verifies its checksum.
 * @throws RecoveryError
 */
export function parsePlan(text: string): RecoveryPlan {
  // Version 0.2.0 wrote plans without `later`.
  let plan: Omit<RecoveryPlan, 'later'> & Partial<Pick<RecoveryPlan, 'later'>>
  try {
    plan = JSON.parse(text) as RecoveryPlan
  } catch (cause) {
    throw new RecoveryError('the plan file is not valid JSON', { cause })
  }
  const { format, id, checksum, ...rest } = plan
  if (format !== PLAN_FORMAT)
    throw new RecoveryError(
      `the plan has format ${format}, but this version needs format ${PLAN_FORMAT}: create a new plan`,
    )
  if (checksumOf(rest) !== checksum || id !== checksum.slice(0, 12))
    throw new RecoveryError('the plan file has been modified: create a new plan')
  return { later: [], ...plan }
}

/**
 * Lists how the cluster has changed since a recovery plan was created. The plan may be applied only if the list is
 * empty.
 */
export function mismatches(plan: RecoveryPlan, views: readonly RecoveryView[]): readonly string[] {
  const problems: string[] = []
  const byId = new Map(views.map((view) => [view.broker_id, view]))
  for (const { broker_id, node_uuid } of plan.survivors) {
    const view = byId.get(broker_id)
    if (view === undefined) problems.push(`broker ${broker_id} does not respond`)
    else if (view.cluster_id !== plan.cluster_id)
      problems.push(
        `broker ${broker_id} belongs to cluster ${view.cluster_id}, but the plan is for cluster ${plan.cluster_id}`,
      )
    else if (view.node_uuid !== node_uuid)
      problems.push(`the data directory of broker ${broker_id} has been replaced since the plan was created`)
  }
  if (problems.length > 0) return problems
  for (const { broker_id } of plan.lost)
    for (const view of views) {
      const its = view.brokers.find((broker) => broker.broker_id === broker_id)
      if (its !== undefined && its.silent_ms < view.quiet_ms)
        problems.push(`broker ${view.broker_id} heard from broker ${broker_id} ${its.silent_ms} ms ago`)
    }
  for (const group of groupsOf(plan)) problems.push(...mismatchesOf(group, byId))
  return problems
}

/** The metadata's Raft group comes first. */
export function groupsOf({ metadata, partitions }: RecoveryPlan): readonly GroupPlan[] {
  return metadata === null ? partitions : [metadata, ...partitions]
}

/** Whether the plan has already been applied on the chosen broker. */
export function isForced({ chosen, group_id, term }: GroupPlan, views: Iterable<RecoveryView>): boolean {
  for (const { broker_id, groups } of views)
    if (broker_id === chosen) return groups.some((group) => group.group_id === group_id && group.term >= term)
  return false
}

function mismatchesOf(plan: GroupPlan, views: ReadonlyMap<number, RecoveryView>): readonly string[] {
  if (isForced(plan, views.values())) return []
  const problems: string[] = []
  for (const replica of plan.survivors) {
    const group = views
      .get(replica.broker_id)
      ?.groups.find(
        (one) =>
          one.group_id === plan.group_id &&
          (one.unfit === null || (plan.recovering !== undefined && one.is_recovering === true)),
      )
    if (group === undefined)
      problems.push(`broker ${replica.broker_id} no longer has a replica of ${plan.name}`)
    else if (group.leader !== 0 && views.has(group.leader))
      problems.push(`broker ${group.leader} leads ${plan.name}`)
    else if (
      group.last_index !== replica.last_index ||
      termAtEnd(group) !== replica.last_term ||
      group.commit !== replica.commit
    )
      problems.push(`the log of ${plan.name} on broker ${replica.broker_id} has changed`)
  }
  return problems
}

type Decision =
  | { readonly kind: 'majority' }
  | { readonly kind: 'gone'; readonly why: string }
  | { readonly kind: 'force'; readonly plan: GroupPlan }

function decide(
  views: readonly RecoveryView[],
  subject: Pick<PartitionPlace, 'group_id' | 'name'> & Partial<PartitionPlace>,
  lost: readonly number[],
): Decision {
  const { group_id, name, replicas = [] } = subject
  const holders = holdersOf(views, group_id)
  const best = bestSurvivor(holders.map(({ log }) => log))
  const chosen = holders.find(({ log }) => log === best)
  if (chosen !== undefined && canElect(views, chosen.group, lost)) return { kind: 'majority' }
  checkSettled(views, name)
  if (chosen === undefined) return { kind: 'gone', why: whyGone(views, name) }
  const { voters, voters_outgoing, learners } = chosen.group
  const members = [...new Set([...voters, ...voters_outgoing, ...learners])]
  checkQuiet(views, holders)
  const kept = holders
    .filter(({ brokerId }) => members.includes(brokerId))
    .sort((a, b) => Number(b === chosen) - Number(a === chosen) || a.brokerId - b.brokerId)
  checkOneHistory(chosen, kept)
  const recovering = recoveringMembers(views, group_id, members)
  const keptIds = kept.map(({ brokerId }) => brokerId)
  // The order of the replicas decides the preferred leader, and one broker may have all the best logs.
  const staying = replicas.filter((id) => keptIds.includes(id) || recovering.includes(id))
  const { last_index } = chosen.group
  const moves = holders.map(({ group }) => group.move_id)
  return {
    kind: 'force',
    plan: {
      group_id,
      name,
      chosen: chosen.brokerId,
      ...(recovering.length === 0
        ? { voters: keptIds }
        : { voters: [...new Set([...staying, ...keptIds])], recovering }),
      move_id: subject.move_id === undefined ? 0 : Math.max(subject.move_id, ...moves) + MOVES_SKIPPED,
      term: Math.max(...holders.map(({ group }) => group.term)) + TERMS_SKIPPED,
      last_index,
      last_term: lastTermOf(chosen.log),
      members,
      survivors: kept.map(replicaOf),
      loss: lossOf(
        chosen,
        kept,
        recovering.length === 0 ? lost.filter((id) => members.includes(id)) : undefined,
      ),
    },
  }
}

function canElect(
  views: readonly RecoveryView[],
  { group_id, voters, voters_outgoing }: GroupView,
  lost: readonly number[],
): boolean {
  const recovering = recoveringMembers(views, group_id, [...voters, ...voters_outgoing])
  // One of two voters votes for the other even while it is recovering.
  const isPair = voters.length === 2 && voters_outgoing.length === 0 && recovering.length === 1
  return hasMajority([voters, voters_outgoing], isPair ? lost : [...lost, ...recovering])
}

function checkOneHistory(chosen: Holder, kept: readonly Holder[]): void {
  const diverged = kept.filter(({ group }) => hasDiverged(chosen.group, group))
  if (diverged.length === 0) return
  const others = diverged.map(({ brokerId }) => `broker ${brokerId}`).join(', ')
  throw new RecoveryError(
    `broker ${chosen.brokerId} and ${others} have committed different entries of ${chosen.group.name}, because some brokers continued from older data. Restore the snapshots again, and start the machine with the newest one first. Or stop the brokers whose data you give up, and create a plan that evicts them`,
  )
}

/** Returns the usable replicas of a Raft group, on the surviving brokers that are its members. */
function holdersOf(views: readonly RecoveryView[], groupId: number): readonly Holder[] {
  return views.flatMap(({ broker_id: brokerId, groups }) =>
    groups.flatMap((group) => {
      const { commit, last_index: lastIndex, tail, voters, voters_outgoing, learners } = group
      const isMember = [voters, voters_outgoing, learners].some((ids) => ids.includes(brokerId))
      const isUsable = group.unfit === null || group.is_recovering === true
      if (group.group_id !== groupId || !isUsable || !isMember) return []
      return [{ brokerId, group, log: { node: brokerId as NodeId, commit, lastIndex, tail } }]
    }),
  )
}

function replicaOf({ brokerId, group, log }: Holder): SurvivingReplica {
  const { last_index, commit, end, newest_at } = group
  return { broker_id: brokerId, last_index, last_term: lastTermOf(log), commit, end, newest_at }
}

/** @param lost the brokers that may have had more, or `undefined` if any replica may have */
function lossOf(chosen: Holder, kept: readonly Holder[], lost: readonly number[] | undefined): string {
  const { end, newest_at, commit, last_index } = chosen.group
  const which =
    lost === undefined
      ? 'that are not in this log'
      : `that only broker${lost.length === 1 ? '' : 's'} ${lost.join(', ')} had`
  const unsure = last_index - commit
  const kept_more =
    unsure === 0
      ? ''
      : ` ${unsure} later ${unsure === 1 ? 'log entry is' : 'log entries are'} kept too, whether committed or not.`
  if (end === null)
    return `metadata changes up to log entry ${commit} are kept.${kept_more} Later changes ${which} are lost.`
  const ends = kept.map(({ group }) => group.end ?? 0)
  const known = Math.max(end, ...ends)
  const newest = newest_at === null ? '' : `, the newest from ${new Date(newest_at).toISOString()}`
  const whole =
    known === 0 ? 'no message is known to be committed' : `offsets 0 to ${known - 1} are kept${newest}`
  return `${whole}.${kept_more} Messages from offset ${known} on ${which} are lost, even if they were acknowledged.`
}

function whyGone(views: readonly RecoveryView[], name: string): string {
  const reasons = views.flatMap(({ broker_id, groups }) =>
    groups.flatMap((group) =>
      group.name === name && group.unfit !== null ? [`broker ${broker_id}: ${group.unfit}`] : [],
    ),
  )
  return reasons.length === 0 ? 'no survivor has a replica' : reasons.join('; ')
}

function isUnnamed(views: readonly RecoveryView[], groupId: number): boolean {
  return views.some(({ groups }) =>
    groups.some(({ group_id, is_unnamed }) => group_id === groupId && is_unnamed === true),
  )
}

function isUnaware(views: readonly RecoveryView[], brokerId: number, groupId: number): boolean {
  const view = views.find(({ broker_id }) => broker_id === brokerId)
  return view?.is_recovering === true && view.partitions.every(({ group_id }) => group_id !== groupId)
}

/** Returns the view of the survivor with the most up-to-date metadata log. */
function informed(views: readonly RecoveryView[]): RecoveryView {
  const best = bestSurvivor(holdersOf(views, METADATA_GROUP).map(({ log }) => log))
  const found = views.find(({ broker_id }) => broker_id === best?.node)
  if (found === undefined)
    throw new RecoveryError(
      `no surviving broker has a usable replica of the cluster metadata: ${whyGone(views, METADATA)}`,
    )
  return found
}

function checkSame(views: readonly RecoveryView[]): void {
  const clusters = new Set(views.map(({ cluster_id }) => cluster_id))
  if (clusters.size > 1)
    throw new RecoveryError(`the brokers belong to different clusters: ${[...clusters].join(', ')}`)
  const ids = views.map(({ broker_id }) => broker_id)
  const twice = ids.find((id, i) => ids.indexOf(id) !== i)
  if (twice !== undefined) throw new RecoveryError(`broker ${twice} is listed twice`)
}

/** A broker that has lost data responds, but gives no quorum until it has recovered from a leader. */
function checkNoneStranded(views: readonly RecoveryView[]): void {
  const stranded = views
    .filter(({ groups }) => groups.some((one) => one.unfit !== null && one.leader === 0))
    .map(({ broker_id }) => `broker ${broker_id}`)
  if (stranded.length === 0) return
  throw new RecoveryError(
    `data was lost on ${stranded.join(' and ')}, and there is no leader to recover it from. Start any broker that is down. If that does not help, stop ${stranded.join(' and ')}, and make the plan with the other brokers`,
  )
}

function checkLost(views: readonly RecoveryView[], lost: RecoveryView['brokers']): void {
  for (const view of views)
    for (const { broker_id, silent_ms } of view.brokers)
      if (lost.some((broker) => broker.broker_id === broker_id) && silent_ms < view.quiet_ms)
        throw new RecoveryError(
          `broker ${broker_id} is not listed as a survivor, but broker ${view.broker_id} heard from it ${silent_ms} ms ago: list it, or stop it and wait ${view.quiet_ms} ms`,
        )
}

/** Throws while a broker is still loading a replica, so that data on its disk is not mistaken for lost. */
function checkSettled(views: readonly RecoveryView[], name: string): void {
  for (const { broker_id, groups } of views)
    for (const group of groups)
      if (group.name === name && group.unsettled !== null)
        throw new RecoveryError(
          `broker ${broker_id} cannot report the state of ${name} yet: ${group.unsettled}. Retry later; if this persists, check the broker's log`,
        )
}

/**
 * Throws unless every survivor has been leaderless for long enough. A leader that is still reported may have lost its
 * quorum without noticing, so the error tells the operator to wait.
 */
function checkQuiet(views: readonly RecoveryView[], holders: readonly Holder[]): void {
  for (const { brokerId, group } of holders) {
    const quietMs = views.find(({ broker_id }) => broker_id === brokerId)?.quiet_ms ?? 0
    if (group.leader !== 0)
      throw new RecoveryError(
        `broker ${brokerId} still reports broker ${group.leader} as the leader of ${group.name}, although too many voters are unreachable: wait until it has had no leader for ${quietMs} ms`,
      )
    if (group.leaderless_ms < quietMs)
      throw new RecoveryError(
        `${group.name} has had no leader for only ${group.leaderless_ms} ms on broker ${brokerId}, and may still elect one: wait until ${quietMs} ms have passed`,
      )
  }
}

/** During a membership change, both voter sets need a majority without the lost brokers. */
export function hasMajority(halves: readonly (readonly number[])[], lost: readonly number[]): boolean {
  return halves.every(
    (voters) => voters.length === 0 || voters.filter((id) => !lost.includes(id)).length * 2 > voters.length,
  )
}

function termAtEnd({ tail }: GroupView): number {
  return tail.at(-1)?.[1] ?? 0
}
