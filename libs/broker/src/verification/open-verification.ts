import { callRpc, RPC, type RpcRequest } from '@sluice/contracts'
import { BrokerError, METADATA_GROUP } from '@sluice/domain'
import { abortable, Task, type WorkKind } from '@sluice/foundation'
import { isHolder } from '@sluice/metadata'
import type { RpcLink } from '@sluice/rpc'
import type { BrokerPeers } from '../broker-peers.js'
import type { Copying } from '../copying/open-copying.js'
import type { MemberParts } from '../member-parts.js'
import { downloadMetadata } from '../metadata/metadata-recovery.js'
import type { Metadata } from '../metadata/open-metadata.js'
import { isIntactRange } from '../repair/intact-batches.js'
import { keepReplaced } from '../repair/keep-replaced.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Schedulers } from '../scheduling/schedulers.js'
import { Findings } from './findings.js'
import { digestState, keysFromOf, openReplica } from './local-state.js'
import { OutcomeCheck } from './outcome-check.js'
import { type RangeCheck, ReplicaCheck } from './replica-check.js'
import { ReplicaCheckRounds } from './replica-check-rounds.js'
import { skipLost, type SkipRequest } from './skip-lost.js'
import { StateCheck } from './state-check.js'
import type { StateCalls } from './state-comparison.js'
import { StateScrub } from './state-scrub.js'
import { inspectStored } from './stored-inspection.js'

const CALL_TIMEOUT_MS = 40_000
/** The pauses of the largest range add up to less than the interval between comparisons. */
const SCRUB: WorkKind = { name: 'scrub of messages', percent: 10, pauseMsMax: 50 }
const METADATA: number = METADATA_GROUP

interface Needs extends Pick<
  MemberParts,
  'brokerId' | 'config' | 'diskStats' | 'stores' | 'clock' | 'random' | 'signal' | 'logger'
> {
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly metadata: Pick<Metadata, 'replica' | 'source' | 'flusher'>
  readonly copying: Pick<Copying, 'recovery' | 'repair' | 'ranges' | 'vouching' | 'others'>
  readonly peers: Pick<BrokerPeers, 'link'>
  readonly schedulers: Schedulers
  readonly reopen: (replica: PartitionReplica) => void
}

export interface Verification {
  readonly local: StateCalls
  readonly findings: Findings
  readonly messages: ReplicaCheck
  readonly rounds: ReplicaCheckRounds
  readonly outcomes: OutcomeCheck
  readonly state: StateCheck
  readonly scrub: StateScrub
  readonly skipLost: (replica: PartitionReplica, request: SkipRequest) => Promise<RangeCheck>
}

export function openVerification(needs: Needs): Verification {
  const { brokerId, replicas, metadata, clock, random, signal } = needs
  const { ranges, repair, vouching } = needs.copying
  const findings = new Findings({ clock, logger: needs.logger.child({ part: 'replica-check' }) })
  const local: StateCalls = {
    digest: (call) => digestState({ ...needs, vouching, metadata: metadata.replica }, call),
    repair: (call) => replaceState(needs, call),
    inspect: async ({ groupId, slice }) =>
      slice === undefined
        ? { damage: await inspectStored(needs.stores, groupId) }
        : needs.stores.damage.inspectSlice(slice),
  }
  const state = new StateCheck({
    callsOf: (broker) => (broker === brokerId ? local : remoteCalls(needs, broker)),
    groupOf: (groupId) => (groupId === METADATA ? metadata.replica : openReplica(replicas, groupId)).group,
    keysFromOf: (groupId) => keysFromOf(replicas.get(groupId)),
    findings,
    clock,
    signal,
  })
  const startedAt = clock.now()
  const scrub = new StateScrub({
    check: state,
    findings,
    ledGroups: () => [
      ...(metadata.replica.serving ? [METADATA] : []),
      ...[...replicas].flatMap(([groupId, { isLeading }]) => (isLeading ? groupId : [])),
    ],
    isMember(groupId) {
      const info = metadata.source.state.partitionByGroup(groupId)
      return info === undefined ? groupId === METADATA : isHolder(info, brokerId)
    },
    wasLoaded: (groupId) => (replicas.get(groupId)?.info.createdAt ?? 0) < startedAt,
    clock,
    random,
  })
  const common = { ...needs, ranges, findings, state, replicas: () => replicas.values() }
  const messages = new ReplicaCheck({
    ...common,
    inspect: (broker, range, options) =>
      broker === brokerId ? repair.inspect(range, options) : ranges.inspectAt(broker, range),
    // The inspection meets the same error, and repairs or reports it.
    isIntact: (range) =>
      isIntactRange(needs.stores.batches, range, new Task(SCRUB, { clock, signal })).catch(
        () => signal.aborted,
      ),
  })
  return {
    local,
    findings,
    messages,
    rounds: new ReplicaCheckRounds({ ...common, check: messages }),
    outcomes: new OutcomeCheck({ ...common, calls: ranges.outcomes }),
    state,
    scrub,
    skipLost: (replica, request) => skipLost({ ...needs, rangeCheck: messages }, replica, request),
  }
}

function remoteCalls(needs: Needs, broker: number): StateCalls {
  const options = { timeoutMs: CALL_TIMEOUT_MS, signal: needs.signal }
  return {
    digest: async (call) => callRpc(linkTo(needs, broker), RPC.STATE_DIGEST, call, options),
    repair: async (call) => callRpc(linkTo(needs, broker), RPC.STATE_REPAIR, call, options),
    inspect: async (call) => callRpc(linkTo(needs, broker), RPC.STATE_INSPECT, call, options),
  }
}

/** The replica stays open until a source has opened its copy, and the stored state stays until a copy has arrived. */
async function replaceState(needs: Needs, { groupId, sources }: RpcRequest<'STATE_REPAIR'>): Promise<void> {
  const { brokerId, metadata, replicas, copying, stores, signal } = needs
  if (sources.length === 0 || sources.includes(brokerId))
    throw new BrokerError('INVALID_REQUEST', 'sources must list other brokers', { field: 'sources' })
  if (groupId === METADATA) {
    const { index, state } = await downloadMetadata(linkTo(needs, sources[0]!), 0, signal)
    await keepReplaced(needs, { kind: 'metadata', groupId })
    await metadata.replica.adopt(state, index)
    await abortable(metadata.flusher.rewrite(), signal)
    return
  }
  const replica = openReplica(replicas, groupId)
  // In a busy partition, a source's flushes catch up with the local log's truncation only once this replica has closed.
  if (!(await copying.others.canCopyFrom(sources, groupId, { mayLag: true })))
    throw new BrokerError('STORAGE_FAILED', 'no replica of the majority can supply a copy', { outcome: 'no' })
  await keepReplaced(needs, { kind: 'state', groupId })
  // A snapshot does not include a schedule log's index, which is rebuilt from the log.
  await stores.scheduleIndexes.abandon(groupId)
  // Another repair has overtaken this one.
  if (replicas.get(groupId) !== replica) return
  copying.recovery.distrust(groupId, sources)
  needs.reopen(replica)
}

function linkTo({ peers }: Needs, broker: number): RpcLink {
  const link = peers.link(broker)
  if (link === undefined)
    throw new BrokerError('BROKER_UNREACHABLE', `the address of broker ${broker} is not known`)
  return link
}
