import { RPC, type Rpc, type RpcName } from '@sluice/contracts'
import { BrokerError, toOffset } from '@sluice/domain'
import { type ByteParts, noteActivity } from '@sluice/foundation'
import type { RpcCaller } from '@sluice/rpc'
import { readBackupOutcomes } from '../backup/backup-outcomes.js'
import { BackupReads } from '../backup/backup-reads.js'
import { withStoredTickets } from '../backup/backup-tickets.js'
import { DeadBacklogs } from '../delivery/acks/dead-backlogs.js'
import { Subscriptions } from '../delivery/subscriptions.js'
import { RateShares } from '../metadata/rate-shares.js'
import { SharedRateLimits } from '../metadata/shared-rate-limits.js'
import { type CallParts, type Handler, type Handlers, reading, replicaOf } from './call-parts.js'
import { CURSOR_HANDLERS } from './cursor-calls.js'
import { GROUP_HANDLERS } from './group-calls.js'
import { JOB_HANDLERS } from './job-calls.js'
import { LEASE_HANDLERS, leaseParts } from './lease-calls.js'
import { METADATA_HANDLERS } from './metadata-calls.js'
import { PARTITION_HANDLERS } from './partition-calls.js'
import { SCHEDULE_HANDLERS } from './schedule-calls.js'

const HANDLERS: Handlers = {
  ...PARTITION_HANDLERS,
  ...SCHEDULE_HANDLERS,
  ...CURSOR_HANDLERS,
  ...LEASE_HANDLERS,
  ...JOB_HANDLERS,
  ...GROUP_HANDLERS,
  ...METADATA_HANDLERS,

  BACKUP_BATCHES: (parts, { raftGroupId, request }) =>
    reading(async () => {
      const replica = replicaOf(parts, raftGroupId)
      await parts.schedulers.completeLog(replica)
      return parts.backups.batches(replica, toOffset(request))
    }),
  BACKUP_STATE(parts, { raftGroupId, request }) {
    const replica = replicaOf(parts, raftGroupId)
    return parts.backups.state(replica, request, (state) =>
      reading(() => parts.vouching.read(raftGroupId, () => withStoredTickets(state, replica, parts.tickets))),
    )
  },
  BACKUP_OUTCOMES: (parts, { raftGroupId, request }) =>
    reading(() => readBackupOutcomes(replicaOf(parts, raftGroupId), request)),
  SALVAGE_BATCHES: (parts, { raftGroupId, request }) =>
    reading(() => parts.salvage.batches(raftGroupId, toOffset(request), () => replicaOf(parts, raftGroupId))),
  SALVAGE_STATE: (parts, { raftGroupId, request }) =>
    reading(() => parts.salvage.state(raftGroupId, request, () => replicaOf(parts, raftGroupId))),
  SALVAGE_OUTCOMES: (parts, { raftGroupId, request }) =>
    reading(() => parts.salvage.outcomes(raftGroupId, request, () => replicaOf(parts, raftGroupId))),
  OUTCOMES_DIGEST: ({ ranges, vouching }, range) =>
    reading(() => vouching.read(range.groupId, () => ranges.outcomes.digest(range))),
  OUTCOMES_READ: ({ ranges, vouching }, range) =>
    reading(() => vouching.read(range.groupId, () => ranges.outcomes.read(range))),
  COPY_OPEN: ({ copies }, { groupId }) => copies.open(groupId),
  async PARTS_OPEN({ copies, partCopies }, call) {
    const { names, source } = await reading(() => partCopies.open(call))
    return { ...copies.offer(source), parts: names }
  },
  LOSS_REPORT: ({ losses }, { groupId }) => reading(() => losses.report(groupId)),
  COPY_READ: ({ copies }, request) => copies.read(request),
  async RANGE_DIGEST({ ranges, vouching }, range) {
    const found = await ranges.digest(range)
    if (found === undefined) return { found: null }
    return { found: vouching.isRepairing(range.groupId) ? { ...found, isRepairing: true } : found }
  },
  async RANGE_READ({ ranges, repair }, range) {
    const batches = await ranges.read(range)
    if ((batches[0]?.baseOffset ?? range.to) > range.from) repair.suspect(range.groupId, range.from)
    return batches
  },
  RANGE_INSPECT: async ({ repair }, range) => ({ damaged: await repair.inspect(range) }),
  RANGE_REPAIR: ({ ranges }, repair) => ranges.repair(repair),
  STATE_DIGEST: ({ localState }, call) => reading(() => localState.digest(call)),
  STATE_REPAIR: ({ localState }, call) => localState.repair(call),
  STATE_INSPECT: ({ localState }, call) => reading(() => localState.inspect(call)),

  FORWARD_BATCHES: ({ kafkaForwarding }, call) => kafkaForwarding.forwarded.store(call),
  FORWARD_ADD_PARTITIONS: ({ kafkaGroups }, call) => kafkaGroups.addForwarded(call),
  AWAIT_FORWARDS: ({ kafkaForwarding }, { clientId }) => kafkaForwarding.forwarder.awaitAccepted(clientId),
  HOLD_RESPONSES: ({ kafkaForwarding }, call) => kafkaForwarding.holds.hold(call),

  BROKER_STATUS: ({ status }) => reading(status),
  STATS: ({ stats }, request) => stats.stats(request),
  REPORT_PROCESSES: ({ stats }, reports) => stats.processes.record(reports),
  PARTITION_SIZES: ({ stats }) => reading(() => stats.sizes()),
  MESSAGE_TIMES: ({ stats }, messages) => reading(() => stats.messageTimes(messages)),
  SQL: ({ sql }, request) => sql.run(request),
}

const BY_METHOD = new Map(
  Object.entries(HANDLERS).map(([name, handler]) => {
    const rpc: Rpc = RPC[name as RpcName]
    return [rpc.method, { name, rpc, handler: handler as Handler<unknown, unknown> }]
  }),
)

/** The reason with which `caller.signal` aborts. A handler may throw it, and nothing is logged. */
export function abandonedError(): BrokerError {
  return new BrokerError('TIMEOUT', 'the caller has abandoned the request', { outcome: 'unknown' })
}

/** Dispatches the RPC requests that managers and other brokers send to a cluster member. */
export class BrokerCalls {
  readonly #parts: CallParts

  constructor(
    parts: Omit<CallParts, 'subscriptions' | 'deadBacklogs' | 'rateShares' | 'sharedRateLimits' | 'backups'>,
  ) {
    const subscriptions = new Subscriptions(leaseParts(parts), (raftGroupId) =>
      parts.replicas.get(raftGroupId),
    )
    const backups = new BackupReads(parts.fetches.reader)
    const sharedRateLimits = new SharedRateLimits((id) => parts.metadata.state.consumer(id) !== undefined)
    const deadBacklogs = new DeadBacklogs(parts)
    this.#parts = {
      ...parts,
      subscriptions,
      deadBacklogs,
      rateShares: new RateShares(),
      sharedRateLimits,
      backups,
    }
  }

  /** @throws BrokerError */
  async respond(method: number, payload: Uint8Array, caller: RpcCaller): Promise<ByteParts> {
    const served = BY_METHOD.get(method)
    if (served === undefined)
      throw new BrokerError(
        'UNSUPPORTED_VERSION',
        `this broker version does not support RPC method ${method}`,
        {
          outcome: 'no',
        },
      )
    const { name, rpc, handler } = served
    noteActivity(name)
    const response = handler(this.#parts, rpc.request.decode(payload), caller)
    // A synchronous response may refer to live state, so it is encoded before anything else runs.
    const value: unknown = response instanceof Promise ? await response : response
    return rpc.response.encodeParts?.(value) ?? rpc.response.encode(value)
  }
}
