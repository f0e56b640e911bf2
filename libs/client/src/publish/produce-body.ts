import type { Reply, RequestBody } from '../requests/request.js'
import type { EncodedMessage, Published, PublishResult } from './outgoing-message.js'
import { bytesOf } from './publish-options.js'

/** A position in a produce response. Over the connection, it stands for `count` messages at consecutive offsets. */
interface Run extends Omit<Published, 'durability'> {
  readonly count?: number
  /** Set instead of the position if the messages are delayed. */
  readonly deliver_at?: number
  readonly schedule_id?: string
  readonly job_id?: string
  readonly retried?: true
}

/**
 * Returns the body of a produce request, which is encoded only for the transport that sends it.
 * @param head the request's JSON up to its `messages` field
 */
export function produceBody(head: string, batch: readonly EncodedMessage[]): RequestBody {
  return {
    json: () => `${head},"messages":[${batch.map(entryOf).join(',')}]}`,
    binary: () => {
      const entries: (string | number)[] = []
      const values: (string | Uint8Array)[] = []
      let valuesBytes = 0
      for (const message of batch) {
        const { value, valueBytes, fields } = message
        // UTF-8 would replace a lone surrogate. As JSON, it is rejected by the cluster.
        if (typeof value === 'string' && !value.isWellFormed()) entries.push(entryOf(message))
        else {
          entries.push(fields === '' ? valueBytes : `{"message":${valueBytes}${fields}}`)
          values.push(value)
          valuesBytes += valueBytes
        }
      }
      return { json: `${head},"messages":[${entries.join(',')}]}`, values, valuesBytes }
    },
  }
}

export function entryOf({ value, fields }: EncodedMessage): string {
  return typeof value === 'string'
    ? `{"message":${JSON.stringify(value)}${fields}}`
    : `{"message_base64":"${bytesOf(value)!.toString('base64')}"${fields}}`
}

/** Returns the position of each message from a produce response, or `undefined` unless it covers the batch. */
export function publishedOf(
  response: Reply,
  batch: readonly EncodedMessage[],
  topic: string,
): readonly PublishResult[] | undefined {
  const count = batch.length
  const runs = response['messages']
  if (!Array.isArray(runs)) return undefined
  const durability = response['durability'] as Published['durability']
  const published: PublishResult[] = []
  for (const run of runs as readonly Run[]) {
    const {
      partition,
      offset,
      timestamp,
      job_id: id,
      count: length = 1,
      deliver_at: deliverAt,
      schedule_id: scheduleId,
    } = run
    if (published.length + length > count) return undefined
    // The caller published the message once, however often the library sent it.
    const duplicate = run.retried === true ? undefined : run.duplicate
    for (let i = 0; i < length; i++) {
      const group = batch[published.length]!.dedupGroup
      const result: PublishResult =
        deliverAt !== undefined
          ? {
              deliverAt,
              topic,
              id: id!,
              ...(scheduleId !== undefined && { scheduleId }),
              ...(duplicate && { duplicate }),
              durability,
            }
          : duplicate === undefined
            ? { partition, offset: offset + i, timestamp, durability }
            : { partition, offset: offset + i, timestamp, duplicate, durability }
      published.push(group === undefined ? result : { ...result, group })
    }
  }
  return published.length === count ? published : undefined
}
