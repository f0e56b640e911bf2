import {
  encodeRecordBatch,
  stampBatch,
  toOffset,
  withAppendTime,
  withDedupEntries,
  stampAppendTime,
} from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import {
  encodeAdvanceSource,
  encodeAppend,
  encodeCompactCursors,
  encodeFence,
  encodeHeldKeys,
  encodeLease,
  encodeRemoveSource,
  encodeTransactionStep,
  type LoggedSettlement,
  markPrioritised,
  type PartitionState,
} from '@sluice/partition'
import { BASE_TIME, record } from '../delta.js'

const WORKERS = 7
const PRODUCERS = [9n, 10n, 2n ** 62n]
/** Later than the real time, which the stores also read. */
const FUTURE_TIME = 4 * BASE_TIME

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(choices.length)]!
}

/** A partition receives one message per second. */
export function timeAt(offset: number): number {
  return BASE_TIME + offset * 1000
}

/** Returns Raft log entries that a leader could append next. */
export function randomEntries(random: Random, state: PartitionState): readonly Uint8Array[] {
  return pick(random, [publish, publish, publish, consume, work, work, changeKeys, transact])(random, state)
}

function randomId(random: Random): string {
  return random
    .below(2 ** 31)
    .toString(16)
    .padStart(32, 'a')
}

function publish(random: Random, { nextOffset }: PartitionState): readonly Uint8Array[] {
  const at = timeAt(nextOffset)
  const clientTime = random.below(6) === 0 ? pick(random, [at - 20_000, at / 1000, FUTURE_TIME]) : at
  const records = Array.from({ length: 1 + random.below(3) }, () =>
    record('é'.repeat(random.below(40)), {
      key: Buffer.from(`k${random.below(6)}`),
      timestamp: clientTime + random.below(3000),
    }),
  )
  const keyHash = random.below(6) === 0 ? randomId(random) : undefined
  const batch = encodeRecordBatch({
    records: withAppendTime(
      withDedupEntries(records, [{ id: randomId(random), at, first: 0, count: records.length, keyHash }]),
    ),
    ...(random.below(8) > 0 && {
      producerId: pick(random, PRODUCERS),
      producerEpoch: 0,
      baseSequence: nextOffset,
    }),
  })
  stampAppendTime(batch, at)
  stampBatch(batch, toOffset(nextOffset), 1)
  if (nextOffset % 4 === 0) return [markPrioritised(encodeAppend(batch))]
  return [encodeAppend(batch, nextOffset % 2 === 0 ? undefined : 'key:1')]
}

function transact(random: Random, state: PartitionState): readonly Uint8Array[] {
  const [open] = state.transactions?.open() ?? []
  if (open !== undefined && random.below(4) > 0)
    return [encodeTransactionStep({ kind: pick(random, ['commit', 'abort'] as const), transaction: open })]
  const transaction = {
    producerId: pick(random, PRODUCERS),
    epoch: 0,
    number: state.appliedIndex,
    transactionalId: 'a\0b',
    startedAt: timeAt(state.nextOffset),
    timeoutMs: 1000,
  }
  return [encodeTransactionStep({ kind: 'begin', transaction }), ...publish(random, state)]
}

function consume(random: Random, state: PartitionState): readonly Uint8Array[] {
  const consumerId = pick(random, [2, 10])
  const from = Math.max(state.logStart, state.cursorRow(consumerId)?.cursor ?? 0)
  if (from === state.nextOffset) return [encodeLease({ kind: 'forget', consumerId })]
  const delivery = { consumerId, requestId: randomId(random), from, attempt: 1 }
  return [
    encodeCompactCursors([{ ...delivery, kind: 'deliver', to: state.nextOffset }]),
    ...(random.below(4) === 0
      ? [encodeCompactCursors([{ ...delivery, kind: 'requeue', orEarlier: false }])]
      : []),
  ]
}

function work(random: Random, state: PartitionState): readonly Uint8Array[] {
  const consumerId = WORKERS
  const at = timeAt(state.nextOffset)
  const from = Math.max(state.logStart, state.cursorRow(consumerId)?.cursor ?? 0)
  if (random.below(15) === 0) return [encodeLease({ kind: 'forget', consumerId })]
  if (from === state.nextOffset || random.below(8) === 0)
    return [encodeLease({ kind: 'evict', consumerId, before: at, bytesMax: 0 })]
  const leased = { requestId: randomId(random), from, to: from + 1 }
  const text = pick(random, ['done', 'a\0b', '✓ "\\'])
  const settlement = pick<LoggedSettlement>(random, [
    { kind: 'acknowledge', finished: { at, jobs: [{ offset: from, timestamp: at, isError: false, text }] } },
    { kind: 'extend', until: at + 9000, progress: [{ offset: from, text }] },
    { kind: 'nack', until: at + 500, error: text },
  ])
  return [
    encodeLease({ kind: 'track', consumerId, knownFrom: from }),
    encodeLease({ ...leased, kind: 'lease', consumerId, attempt: 1, at, until: at + 5000 }),
    encodeLease({ ...settlement, consumerId, messages: [leased] }),
  ]
}

function changeKeys(random: Random, { nextOffset }: PartitionState): readonly Uint8Array[] {
  const id = pick(random, ['outbox', 'Orders', 'a-b'])
  const at = timeAt(nextOffset)
  const ticket = {
    hash: randomId(random),
    ticketOf: randomId(random),
    offset: random.below(2 ** 30),
    at,
    appendedAt: at,
  }
  return [
    pick(random, [
      encodeFence([randomId(random), randomId(random)]),
      encodeAdvanceSource({ id, position: nextOffset + 1, token: randomId(random) }),
      encodeRemoveSource(id),
      encodeHeldKeys({ tickets: [ticket] }),
    ]),
  ]
}
