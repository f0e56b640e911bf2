import { partitionRpc } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'

export const COMMIT_PAUSE_MS_MAX = 60_000

const unfinished = json.object({
  transactionalId: json.string,
  keyId: json.optional(json.string),
  state: json.string,
  /** In decimal. */
  producerId: json.string,
  epoch: json.number,
  startedAt: json.figure,
  ageMs: json.figure,
  timeoutMs: json.number,
  /** Partition names. */
  partitions: json.array(json.string),
  groups: json.array(json.string),
})

/** An operator's RPCs to the leader of a partition of the group log. */
export const TRANSACTION_ADMIN_RPCS = {
  /** Returns the oldest unfinished transactions, the oldest first. */
  UNFINISHED_TRANSACTIONS: partitionRpc({
    method: 219,
    retry: 'query',
    request: json.object({ limit: json.positive, topic: json.optional(json.string) }),
    response: json.object({ transactions: json.array(unfinished), hasMore: json.boolean }),
  }),
  /** Returns the transaction as it was before the abort. A retry could abort the next producer's transaction. */
  ABORT_TRANSACTION: partitionRpc({
    method: 220,
    retry: 'once',
    request: json.object({ transactionalId: json.string, startedAt: json.optional(json.number) }),
    response: unfinished,
  }),
  /** Deletes an idle id, and returns its last producer. A retry could delete the id of the next one. */
  FREE_TRANSACTIONAL_ID: partitionRpc({
    method: 380,
    retry: 'once',
    request: json.object({ transactionalId: json.string }),
    response: json.object({ producerId: json.string, epoch: json.number }),
  }),
  /** Returns the token of the pause, once no commit is in flight. */
  PAUSE_COMMITS: partitionRpc({
    method: 390,
    retry: 'query',
    request: json.object({ id: json.string, durationMs: json.positive }),
    response: json.object({ token: json.string }),
  }),
  /** Returns no token if the pause has ended already. */
  RESUME_COMMITS: partitionRpc({
    method: 391,
    retry: 'query',
    isCommonPath: true,
    request: json.object({ id: json.string }),
    response: json.object({ token: json.optional(json.string) }),
  }),
}
