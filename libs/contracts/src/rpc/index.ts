import type { Decoded } from '../calls/field.js'
import { PROCESS_REPORT_RPCS } from './process-reports.js'
import { COPY_RPCS } from './copies.js'
import { CURSOR_RPCS } from './cursors.js'
import { FORWARDING_RPCS } from './forwarding.js'
import { GROUP_RPCS } from './groups.js'
import { BULK_JOB_RPCS } from './bulk-jobs.js'
import { JOB_RPCS } from './jobs.js'
import { LEASE_RPCS } from './leases.js'
import { METADATA_RPCS } from './metadata.js'
import { NODE_RPCS } from './node.js'
import { PARTITION_RPCS } from './partitions.js'
import { PEER_RPCS } from './peers.js'
import { SCHEDULE_RPCS } from './schedules.js'
import { STATS_RPCS } from './stats.js'
import { TRANSACTION_ADMIN_RPCS } from './transaction-admin.js'
import { VERIFICATION_RPCS } from './verification.js'

/** Every RPC that brokers serve. Points in time are in milliseconds since the epoch, and `groupId` in JSON is a Raft group id. */
export const RPC = {
  ...PARTITION_RPCS,
  ...CURSOR_RPCS,
  ...LEASE_RPCS,
  ...JOB_RPCS,
  ...BULK_JOB_RPCS,
  ...GROUP_RPCS,
  ...SCHEDULE_RPCS,
  ...METADATA_RPCS,
  ...COPY_RPCS,
  ...VERIFICATION_RPCS,
  ...STATS_RPCS,
  ...PROCESS_REPORT_RPCS,
  ...TRANSACTION_ADMIN_RPCS,
  ...FORWARDING_RPCS,
  ...NODE_RPCS,
  ...PEER_RPCS,
}

export type RpcName = keyof typeof RPC
export type RpcRequest<Name extends RpcName> = Decoded<(typeof RPC)[Name]['request']>
export type RpcResponse<Name extends RpcName> = Decoded<(typeof RPC)[Name]['response']>

export const RpcMethod = Object.fromEntries(
  Object.entries(RPC).map(([name, { method }]) => [name, method]),
) as Readonly<Record<RpcName, number>>

/** The version of the RPCs and metadata commands. A broker with another version cannot join the cluster. */
export const CLUSTER_PROTOCOL = 1
