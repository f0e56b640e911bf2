import type { RpcResponse } from '@sluice/contracts'
import { encodeSourceBatch, type KeyOutcome, type SourcePosition, type SourceRecord } from '@sluice/domain'
import { invariant } from '@sluice/foundation'

type Response = RpcResponse<'PRODUCE'>

/**
 * Sends records as one batch with a source position, without those whose dedup key the partition reports as taken.
 * @returns the records of the last attempt, its response unless no record was left, and the holders of the taken keys by hash
 */
export async function sendSourceBatch<Record extends SourceRecord>(
  records: readonly Record[],
  { source, now }: { readonly source: SourcePosition; readonly now: number },
  send: (batch: Uint8Array) => Promise<Response>,
): Promise<{
  readonly sent: readonly Record[]
  readonly holders: ReadonlyMap<string, KeyOutcome>
  readonly response?: Exclude<Response, { repeated: unknown }>
}> {
  let sent = records
  const holders = new Map<string, KeyOutcome>()
  while (sent.length > 0) {
    const response = await send(encodeSourceBatch(sent, source, now))
    if (!('repeated' in response)) return { sent, holders, response }
    const keyed = sent.filter(({ keyHash }) => keyHash !== undefined)
    for (const [i, outcome] of response.repeated) holders.set(keyed[i]!.keyHash!, outcome)
    const taken = new Set(keyed.filter((_, i) => response.repeated.has(i)))
    invariant(taken.size > 0, 'a response that stores nothing names the keys that are taken')
    sent = sent.filter((record) => !taken.has(record))
  }
  return { sent, holders }
}
