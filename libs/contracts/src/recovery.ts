import { BrokerError } from '@sluice/domain'

/**
 * The version of the forced recovery protocol, which the CLI runs over the brokers' `GET /recovery`, `POST
 * /recovery/groups` and `POST /recovery/record`.
 */
export const RECOVERY_FORMAT = 1

/**
 * Maximum number of Raft groups in one forced recovery request, and of partitions in one metadata command that records
 * the recovery.
 */
export const RECOVERY_GROUPS_MAX = 100

/** A replica of a Raft group, as its broker sees it. */
export interface GroupView {
  readonly group_id: number
  /** `metadata`, or the name of a partition. */
  readonly name: string
  /** A broker id, or 0 if no leader is known. */
  readonly leader: number
  /** 0 while there is a leader. */
  readonly leaderless_ms: number
  /** Why the replica is unreliable, if its log or database lost data that has not been restored. */
  readonly unfit: string | null
  /** Why the state is not ready: the replica is still opening, or applying committed entries. */
  readonly unsettled: string | null
  /** True if the Raft group is in the broker's write-ahead log, but not yet in its copy of the cluster metadata. */
  readonly is_unnamed?: boolean
  /** True if the replica is `unfit` only because its log may lack later entries. Absent if the replica is not open. */
  readonly is_recovering?: boolean
  /** The terms of the whole retained log. Absent if the replica is not open. */
  readonly terms?: GroupView['tail']
  readonly term: number
  /** The highest Raft log index that this replica knows to be committed. */
  readonly commit: number
  readonly last_index: number
  /** The terms of the log entries from the commit index onwards. */
  readonly tail: readonly (readonly [from: number, term: number])[]
  readonly voters: readonly number[]
  readonly voters_outgoing: readonly number[]
  readonly learners: readonly number[]
  /** The replica move that produced the current membership. */
  readonly move_id: number
  /** The offset after the last message that is known to be committed. Null for the metadata. */
  readonly end: number | null
  /** Timestamp of the replica's newest message in milliseconds since the epoch, or null if it has none. */
  readonly newest_at: number | null
}

export interface PartitionPlace {
  readonly group_id: number
  readonly name: string
  readonly replicas: readonly number[]
  readonly move_id: number
}

export interface RecoveryView {
  readonly format: number
  readonly cluster_id: string
  readonly broker_id: number
  readonly node_uuid: string
  /** How long a Raft group must be leaderless, and a lost broker unreachable, before a recovery is allowed. */
  readonly quiet_ms: number
  /** True until the broker has recovered from a lost or rolled-back log. */
  readonly is_recovering: boolean
  /** `silent_ms` is the time since a broker was last connected to this one, or 0 while it is connected. */
  readonly brokers: readonly {
    readonly broker_id: number
    readonly host: string
    readonly port: number
    readonly state: string
    readonly silent_ms: number
  }[]
  readonly partitions: readonly PartitionPlace[]
  readonly groups: readonly GroupView[]
  /** Ids of the recovery plans that have started. */
  readonly recoveries: readonly string[]
}

/** What one replica knows of Kafka transactions. `GET /recovery/transactions` lists these as `replicas`. */
export interface TransactionTraces {
  readonly group_id: number
  /** The Raft log index that the other fields describe. */
  readonly applied: number
  /** True if the log has later entries. */
  readonly has_tail: boolean
  /** Each producer's latest transaction in this partition, or in a group of this partition of the group log. */
  readonly participations: readonly {
    readonly producer_id: string
    readonly number: number
    readonly group?: string
    /** The transactional id, while the transaction is open. */
    readonly open_as?: string
  }[]
  /** The latest transaction of each id that this partition of the group log coordinates. */
  readonly ids: readonly {
    readonly transactional_id: string
    readonly producer_id: string
    readonly number: number
    readonly state: string
    readonly partitions: readonly number[]
    readonly groups: readonly string[]
    readonly topics: readonly string[]
  }[]
}

/**
 * The membership that a forced recovery imposes on one Raft group. It is sent to the broker whose Raft log the other
 * replicas will adopt.
 */
export interface GroupOrder {
  readonly group_id: number
  readonly name: string
  readonly voters: readonly number[]
  /**
   * The members that cannot vote, because they have lost data. If there are any, the broker begins as the only voter,
   * and promotes the other `voters` once they have caught up.
   */
  readonly recovering?: readonly number[]
  readonly move_id: number
  readonly term: number
  readonly last_index: number
  readonly last_term: number
}

/** The body of `POST /recovery/groups`. */
interface ForceRequest {
  readonly format: number
  readonly plan_id: string
  /** The plan id as the operator typed it to confirm the recovery. */
  readonly confirm: string
  readonly cluster_id: string
  readonly lost: readonly number[]
  readonly groups: readonly GroupOrder[]
}

/**
 * `done`: this request or an earlier one applied the membership. `wait`: retry, because the recovery has not reached
 * the broker's copy of the metadata. `refused`: the broker rejected the membership.
 */
export type ForceOutcome = 'done' | 'wait' | 'refused'

export interface ForceResponse {
  readonly groups: readonly {
    readonly group_id: number
    readonly outcome: ForceOutcome
    readonly reason: string | null
  }[]
}

/** The body of `POST /recovery/record`, with which the metadata leader records one step of a recovery. */
export interface RecordRequest {
  readonly format: number
  readonly plan_id: string
  readonly cluster_id: string
  readonly step:
    | {
        readonly kind: 'begin'
        readonly operator: string
        readonly lost: readonly number[]
        readonly skips_ids: boolean
        readonly summary: string
      }
    | {
        readonly kind: 'partitions'
        readonly partitions: readonly {
          readonly group_id: number
          readonly move_id: number
          readonly replicas: readonly number[]
          readonly loss: string
        }[]
      }
    | { readonly kind: 'end'; readonly summary: string }
}

/** @throws BrokerError INVALID_REQUEST, UNSUPPORTED_VERSION */
export function parseForceRequest(body: unknown): ForceRequest {
  const fields = requestOf(body)
  return {
    format: RECOVERY_FORMAT,
    plan_id: text(fields['plan_id'], 'plan_id'),
    confirm: text(fields['confirm'], 'confirm'),
    cluster_id: text(fields['cluster_id'], 'cluster_id'),
    lost: ids(fields['lost'], 'lost'),
    groups: few(fields['groups'], 'groups').map((value) => {
      const group = record(value, 'groups')
      return {
        group_id: natural(group['group_id'], 'group_id'),
        name: text(group['name'], 'name'),
        voters: ids(group['voters'], 'voters'),
        ...(group['recovering'] !== undefined && { recovering: ids(group['recovering'], 'recovering') }),
        move_id: natural(group['move_id'], 'move_id'),
        term: natural(group['term'], 'term'),
        last_index: natural(group['last_index'], 'last_index'),
        last_term: natural(group['last_term'], 'last_term'),
      }
    }),
  }
}

/** @throws BrokerError INVALID_REQUEST, UNSUPPORTED_VERSION */
export function parseRecordRequest(body: unknown): RecordRequest {
  const fields = requestOf(body)
  return {
    format: RECOVERY_FORMAT,
    plan_id: text(fields['plan_id'], 'plan_id'),
    cluster_id: text(fields['cluster_id'], 'cluster_id'),
    step: stepOf(record(fields['step'], 'step')),
  }
}

function stepOf(step: Record<string, unknown>): RecordRequest['step'] {
  const { kind } = step
  switch (kind) {
    case 'begin':
      return {
        kind,
        operator: text(step['operator'], 'operator'),
        lost: ids(step['lost'], 'lost'),
        skips_ids: step['skips_ids'] === true,
        summary: text(step['summary'], 'summary'),
      }
    case 'partitions':
      return {
        kind,
        partitions: few(step['partitions'], 'partitions').map((value) => {
          const partition = record(value, 'partitions')
          return {
            group_id: natural(partition['group_id'], 'group_id'),
            move_id: natural(partition['move_id'], 'move_id'),
            replicas: ids(partition['replicas'], 'replicas'),
            loss: text(partition['loss'], 'loss'),
          }
        }),
      }
    case 'end':
      return { kind, summary: text(step['summary'], 'summary') }
    default:
      throw invalid('kind', 'begin, partitions or end')
  }
}

function requestOf(body: unknown): Record<string, unknown> {
  const fields = record(body, 'body')
  if (fields['format'] !== RECOVERY_FORMAT)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `this broker only supports recovery format ${RECOVERY_FORMAT}; use a CLI of the same version`,
      {
        field: 'format',
        outcome: 'no',
      },
    )
  return fields
}

function few(value: unknown, field: string): readonly unknown[] {
  if (!Array.isArray(value) || value.length > RECOVERY_GROUPS_MAX)
    throw invalid(field, `a list of at most ${RECOVERY_GROUPS_MAX} items`)
  return value
}

function ids(value: unknown, field: string): readonly number[] {
  if (!Array.isArray(value) || value.length > 1000) throw invalid(field, 'a list of broker ids')
  return value.map((id) => {
    if (natural(id, field) === 0) throw invalid(field, 'a list of broker ids')
    return id as number
  })
}

function record(value: unknown, field: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw invalid(field, 'an object')
  return value as Record<string, unknown>
}

function text(value: unknown, field: string): string {
  if (typeof value !== 'string' || value === '' || value.length > 1000)
    throw invalid(field, 'a string of 1 to 1000 characters')
  return value
}

function natural(value: unknown, field: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw invalid(field, 'a non-negative integer')
  return value
}

function invalid(field: string, expected: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} must be ${expected}`, { field, outcome: 'no' })
}
