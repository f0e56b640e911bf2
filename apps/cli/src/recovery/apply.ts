import {
  type ForceResponse,
  type GroupOrder,
  RECOVERY_FORMAT,
  RECOVERY_GROUPS_MAX,
  type RecordRequest,
  type RecoveryView,
} from '@sluice/contracts'
import { delay, networkReason } from '@sluice/foundation'
import { BrokerClient, BrokerRejection } from './broker-client.js'
import type { BrokerFetch } from '../commands/broker-fetch.js'
import {
  type GroupPlan,
  groupsOf,
  hasMajority,
  isForced,
  METADATA,
  mismatches,
  RecoveryError,
  type RecoveryPlan,
} from './plan.js'
import { recoveringMembers } from './rolled-back.js'
import { checkTransactions, type TornTransaction } from './torn-transactions.js'
import { counted } from '../terminal/amount-text.js'

const RETRY_MS = 250
/** A step must have time for elections, and for metadata changes to reach the brokers. */
const STEP_MS_MAX = 60_000
const SUMMARY_LENGTH_MAX = 1000

export interface ApplyOptions {
  readonly plan: RecoveryPlan
  /** The plan's id, as the operator entered it. */
  readonly confirm: string
  readonly operator: string
  readonly say: (line: string) => void
  readonly fetchBroker: BrokerFetch
}

/**
 * Applies a recovery plan, skipping the steps that an earlier run completed. The metadata Raft group is recovered
 * first, because it records the partitions' new replicas. The partitions follow.
 *
 * @throws RecoveryError; unless its message says that nothing was changed or asks for a new plan, apply the plan again
 */
export async function applyPlan(options: ApplyOptions): Promise<void> {
  const { plan, confirm, say, fetchBroker } = options
  if (confirm !== plan.id)
    throw new RecoveryError(
      `the confirmation ${confirm} does not match the plan id ${plan.id}: nothing was changed`,
    )
  const brokers = new BrokerClient(fetchBroker)
  await check(plan, brokers)
  const recovery = new Recovery(options, brokers)
  if (plan.metadata !== null) {
    await recovery.force([plan.metadata])
    say('the metadata has a leader again')
  }
  await recovery.record()
  if (plan.lost.length > 0)
    say(
      `evicted the lost ${plan.lost.length === 1 ? 'broker' : 'brokers'} ${plan.lost.map(({ broker_id }) => broker_id).join(', ')} from the cluster`,
    )
  // The producers are fenced by now, and the coordinators cannot yet end transactions in the recovered partitions.
  const { torn, lines } = await checkTransactions(plan, brokers)
  for (const line of lines) say(line)
  await recovery.force(plan.partitions)
  await recovery.end(torn)
  await recovery.catchUp()
}

async function check(plan: RecoveryPlan, brokers: BrokerClient): Promise<void> {
  const views: RecoveryView[] = []
  const problems: string[] = []
  for (const { broker_id, address } of plan.survivors)
    try {
      views.push(await brokers.view(address))
    } catch (error) {
      problems.push(`broker ${broker_id} at ${address} does not respond: ${networkReason(error)}`)
    }
  if (problems.length === 0) problems.push(...mismatches(plan, views))
  const back = await Promise.all(
    plan.lost.map(async ({ broker_id, address }) => ({
      text: `broker ${broker_id} responds at ${address}, so it is not lost`,
      isBack: await brokers.isResponding(address, { clusterId: plan.cluster_id, brokerId: broker_id }),
    })),
  )
  problems.push(...back.flatMap(({ text, isBack }) => (isBack ? [text] : [])))
  if (problems.length > 0)
    throw new RecoveryError(
      `the plan does not match the cluster, and nothing was changed: ${problems.join('; ')}`,
    )
}

class Recovery {
  readonly #options: ApplyOptions
  readonly #brokers: BrokerClient

  constructor(options: ApplyOptions, brokers: BrokerClient) {
    this.#options = options
    this.#brokers = brokers
  }

  /** Forces the planned voters on each Raft group, and waits until it has elected a survivor. */
  async force(groups: readonly GroupPlan[]): Promise<void> {
    const { plan } = this.#options
    const end = performance.now() + STEP_MS_MAX
    for (let open = groups, views = await this.#views(); ; views = await this.#views()) {
      open = open.filter((group) => !isForced(group, views))
      const waits = new Map<number, string>()
      for (const { broker_id, address } of plan.survivors)
        await this.#order(
          address,
          open.filter(({ chosen }) => chosen === broker_id),
          waits,
        )
      const without = groups.filter(
        (group) => !isForced(group, views) || leaderOf(group.name, views) === undefined,
      )
      if (without.length === 0) return
      const stuck = without.find((group) => isRecoveringAgain(group, views))
      if (stuck !== undefined)
        throw new RecoveryError(
          `broker ${stuck.chosen} is the only voter of ${stuck.name}, and is recovering again, as after a restart: create a new plan`,
        )
      if (performance.now() > end)
        throw new RecoveryError(
          `no leader yet for ${without.map((group) => describe(group, waits)).join(', ')}: apply the same plan again`,
        )
      await delay(RETRY_MS)
    }
  }

  /** Records the audit event, the evicted brokers and the partitions' new replicas in the metadata. */
  async record(): Promise<void> {
    const { plan, operator } = this.#options
    const { lost, partitions, gone, metadata } = plan
    const ids = lost.map(({ broker_id }) => broker_id)
    const evicted =
      ids.length === 0
        ? 'no broker is evicted'
        : ids.length === 1
          ? `broker ${ids[0]!} is evicted`
          : `brokers ${ids.join(', ')} are evicted`
    const losses =
      gone.length === 0 ? '' : `; no replica survives of ${shortened(gone.map(({ name }) => name))}`
    await this.#atLeader({
      kind: 'begin',
      operator,
      lost: ids,
      skips_ids: metadata !== null,
      summary: `${evicted}; ${counted(groupsOf(plan).length, 'Raft group continues', 'Raft groups continue')} with the survivors' data${losses}`,
    })
    for (let i = 0; i < partitions.length; i += RECOVERY_GROUPS_MAX)
      await this.#atLeader({
        kind: 'partitions',
        partitions: partitions
          .slice(i, i + RECOVERY_GROUPS_MAX)
          .map(({ group_id, move_id, voters, loss }) => ({ group_id, move_id, replicas: voters, loss })),
      })
  }

  async end(torn: readonly TornTransaction[]): Promise<void> {
    const { partitions, gone } = this.#options.plan
    const lost = gone.length === 0 ? '' : `, ${counted(gone.length, 'is', 'are')} completely lost`
    const partial =
      torn.length === 0 ? '' : `; transactions may be partial for ${shortened(torn.map(({ name }) => name))}`
    await this.#atLeader({
      kind: 'end',
      summary:
        `${counted(partitions.length, 'partition has', 'partitions have')} a leader again${lost}${partial}`
          .slice(0, SUMMARY_LENGTH_MAX)
          .toWellFormed(),
    })
    const more = withoutMajority(this.#options.plan, await this.#views())
    if (more.length > 0)
      this.#options.say(
        `${shortened(more)}: also without a quorum, but not in this plan, because the survivors' metadata was incomplete. This plan has been applied; create and apply a second one to recover these partitions`,
      )
  }

  /** Waits until the recovering brokers vote again, because the cluster depends on single replicas until then. */
  async catchUp(): Promise<void> {
    const { plan, say } = this.#options
    if (groupsOf(plan).every(({ recovering }) => recovering === undefined)) return
    for (const end = performance.now() + STEP_MS_MAX; performance.now() < end;) {
      const views = await this.#views()
      if (views.every((view) => hasCaughtUp(view, views.length))) return
      if (withoutMajority(plan, views).length > 0) break
      await delay(RETRY_MS)
    }
    say('some replicas have not caught up yet: stop no broker until "sluice health" reports no problem')
  }

  /**
   * Tells one broker to force the planned voters on the given Raft groups.
   * @param waits receives the Raft groups that the broker cannot recover yet, each with the reason
   */
  async #order(address: string, groups: readonly GroupPlan[], waits: Map<number, string>): Promise<void> {
    const { plan, confirm } = this.#options
    for (let i = 0; i < groups.length; i += RECOVERY_GROUPS_MAX) {
      const response = (await this.#brokers.request(address, '/recovery/groups', {
        format: RECOVERY_FORMAT,
        plan_id: plan.id,
        confirm,
        cluster_id: plan.cluster_id,
        lost: plan.lost.map(({ broker_id }) => broker_id),
        groups: groups.slice(i, i + RECOVERY_GROUPS_MAX).map(orderOf),
      })) as unknown as ForceResponse
      for (const { group_id, outcome, reason } of response.groups) {
        if (outcome === 'wait') waits.set(group_id, reason ?? '')
        if (outcome === 'refused')
          throw new RecoveryError(
            `the broker at ${address} rejected the recovery of ${groups.find((group) => group.group_id === group_id)?.name ?? ''}: ${reason ?? ''}`,
          )
      }
    }
  }

  /** Records a step at the metadata leader. Retries while the leader changes or is not ready. */
  async #atLeader(step: RecordRequest['step']): Promise<void> {
    const { plan } = this.#options
    const body = { format: RECOVERY_FORMAT, plan_id: plan.id, cluster_id: plan.cluster_id, step }
    const end = performance.now() + STEP_MS_MAX
    for (;;) {
      const leader = leaderOf(METADATA, await this.#views())
      const address = plan.survivors.find(({ broker_id }) => broker_id === leader)?.address
      try {
        if (address !== undefined) {
          await this.#brokers.request(address, '/recovery/record', body)
          return
        }
      } catch (error) {
        const isOver = error instanceof BrokerRejection && error.code !== 'NOT_LEADER'
        if (isOver)
          throw new RecoveryError(`the metadata leader rejected the recovery: ${error.message}`, {
            cause: error,
          })
      }
      if (performance.now() > end)
        throw new RecoveryError(
          plan.metadata === null
            ? 'the metadata has no leader, but the plan assumes that it has one: create a new plan'
            : 'the metadata has no leader: apply the same plan again',
        )
      await delay(RETRY_MS)
    }
  }

  #views(): Promise<RecoveryView[]> {
    return Promise.all(this.#options.plan.survivors.map(({ address }) => this.#brokers.view(address)))
  }
}

/** A plan forces each Raft group only once, and a recovering voter cannot elect itself. */
function isRecoveringAgain(plan: GroupPlan, views: readonly RecoveryView[]): boolean {
  const replica = views
    .find(({ broker_id }) => broker_id === plan.chosen)
    ?.groups.find(({ group_id }) => group_id === plan.group_id)
  return isForced(plan, views) && replica?.is_recovering === true && replica.voters.length === 1
}

function hasCaughtUp({ is_recovering, groups }: RecoveryView, brokerCount: number): boolean {
  return (
    !is_recovering &&
    groups.every(
      ({ name, voters, voters_outgoing, learners }) =>
        voters_outgoing.length === 0 &&
        (name === METADATA ? voters.length >= Math.min(3, brokerCount) : learners.length === 0),
    )
  )
}

function describe({ group_id, name }: GroupPlan, waits: ReadonlyMap<number, string>): string {
  const reason = waits.get(group_id)
  return reason === undefined ? name : `${name} (${reason})`
}

/**
 * Finds partitions without a quorum that the recovery plan missed, because their creation was not yet known to be
 * committed when the plan was made.
 */
export function withoutMajority(
  { lost, partitions, gone }: RecoveryPlan,
  views: readonly RecoveryView[],
): readonly string[] {
  const lostIds = lost.map(({ broker_id }) => broker_id)
  const known = new Set([...partitions, ...gone].map(({ group_id }) => group_id))
  const led = new Set(
    views.flatMap(({ groups }) => groups.flatMap((one) => (one.leader === 0 ? [] : one.group_id))),
  )
  const more = new Set<string>()
  for (const { partitions: all } of views)
    for (const { group_id, name, replicas } of all) {
      if (known.has(group_id)) continue
      const recovering = led.has(group_id) ? [] : recoveringMembers(views, group_id, replicas)
      if (!hasMajority([replicas], [...lostIds, ...recovering])) more.add(name)
    }
  return [...more]
}

function leaderOf(name: string, views: readonly RecoveryView[]): number | undefined {
  return views.find(({ broker_id, groups }) =>
    groups.some((group) => group.name === name && group.leader === broker_id),
  )?.broker_id
}

function orderOf({
  group_id,
  name,
  voters,
  recovering,
  move_id,
  term,
  last_index,
  last_term,
}: GroupPlan): GroupOrder {
  return { group_id, name, voters, move_id, term, last_index, last_term, ...(recovering && { recovering }) }
}

function shortened(names: readonly string[]): string {
  const some = names.slice(0, 20).join(', ')
  return names.length > 20 ? `${some} and ${names.length - 20} more` : some
}
