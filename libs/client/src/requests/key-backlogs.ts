import { checker } from '../value-checks.js'
import { segmentOf } from './path-segment.js'
import type { Reply } from './request.js'

/** The options of `keyBacklogs()`. */
export interface KeyBacklogOptions {
  /** A group with `order: 'fair'` or `'key'`. Default `workers`. */
  readonly group?: string | undefined
  /** The maximum number of keys, 1 to 100. Default 20. */
  readonly limit?: number | undefined
}

/** A group's unfinished messages with one key. */
export interface KeyBacklog {
  /** Bytes if the key is not valid UTF-8, and `null` for the messages without a key. */
  readonly key: string | Uint8Array | null
  /** The name of the key's partition, such as `orders.1`. */
  readonly partition: string
  /** The messages that wait for their first delivery or for a retry. */
  readonly waiting: number
  /** The messages that workers hold. */
  readonly active: number
}

/** The result of `keyBacklogs()`. */
export interface KeyBacklogs {
  /** Largest backlog first. */
  readonly keys: readonly KeyBacklog[]
  /** The number of newest messages whose keys the group has not read yet. */
  readonly uncounted: number
}

const checkOptions = checker('keyBacklogs()', { group: undefined, limit: undefined }, {})

export async function listKeyBacklogs(
  get: (path: string) => Promise<Reply>,
  topic: string,
  options: KeyBacklogOptions,
): Promise<KeyBacklogs> {
  checkOptions(options)
  const { group, limit } = options
  const query = new URLSearchParams({
    ...(group !== undefined && { group }),
    ...(limit !== undefined && { limit: String(limit) }),
  })
  const response = await get(`topics/${segmentOf(topic, 'topic')}/keys?${query.toString()}`)
  const rows = response['keys'] as readonly (KeyBacklog & { readonly key_base64?: string })[]
  const keys = rows.map(({ key, key_base64, partition, waiting, active }) => ({
    key: key_base64 === undefined ? key : Buffer.from(key_base64, 'base64'),
    partition,
    waiting,
    active,
  }))
  return { keys, uncounted: Number(response['uncounted']) }
}
