import { batchHeader } from './first-record.js'
import type { RecordData } from './record-batch.js'

/** A header of a released batch's first record, with a JSON array of `[index, consumer id, time]`. */
const CANCELLED_HEADER = 'sluice.cancelled'

/** Per topic. Each takes about 300 bytes of memory on every replica of the schedule log. */
export const GROUP_CANCELLATIONS_MAX = 100_000

/** When groups cancelled a delayed job for themselves alone, by consumer id. */
export type CancelledFor = Readonly<Record<string, number>>

/** Cancels one consumer's job as its message is appended. `index` is that of the record in its batch. */
export type AppendedCancellation = readonly [index: number, consumerId: number, at: number]

/**
 * Returns `undefined` unless the job is cancelled for a group.
 * @param lineage the consumer ids of the group and of those that it has replaced
 */
export function cancelledAtFor(
  cancelledFor: CancelledFor | undefined,
  lineage: readonly number[] = [],
): number | undefined {
  if (cancelledFor === undefined) return undefined
  const id = lineage.find((one) => one in cancelledFor)
  return id === undefined ? undefined : cancelledFor[id]
}

export function withCancellations(
  records: readonly (RecordData & { readonly cancelledFor?: CancelledFor | undefined })[],
): readonly RecordData[] {
  if (records.every(({ cancelledFor }) => cancelledFor === undefined)) return records
  const cancellations = records.flatMap(({ cancelledFor = {} }, index) =>
    Object.entries(cancelledFor).map(([id, at]): AppendedCancellation => [index, Number(id), at]),
  )
  const first = records[0]!
  const header = { key: CANCELLED_HEADER, value: Buffer.from(JSON.stringify(cancellations)) }
  return records.with(0, { ...first, headers: [...first.headers, header] })
}

export function cancellationsOf(batch: Uint8Array): readonly AppendedCancellation[] | undefined {
  const json = batchHeader(batch, CANCELLED_HEADER)
  return json === null ? undefined : (JSON.parse(Buffer.from(json).toString()) as AppendedCancellation[])
}
