import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import type { LeaseResponse } from '@sluice/contracts'
import { decodeRecords, encodeRecordBatch, type LeaseTerms } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import type { TransactionOutcome } from '@sluice/partition'
import { removeAborts } from '../remove-aborts.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const MODES = ['auto', 'manual', 'any', 'key', 'partition', 'fair', 'time'] as const
type Mode = (typeof MODES)[number]

const BOUNDS = { attempt: 1, messagesMax: 7, bytesMax: 100_000, lookupOnly: false, skipDeleted: true }
const TERMS = { leaseMs: 1000, deliveriesMax: 10, hasOthers: false }
const ROOMY = { ...LIMITS, unflushedBytesMax: 100_000_000 }

let one: SingleReplica
let lastId = 0

const idOf = (mode: Mode): number => MODES.indexOf(mode) + 1
const requestOf = (mode: Mode) => ({
  ...BOUNDS,
  ...TERMS,
  consumerId: idOf(mode),
  requestId: requestId(++lastId),
})
const publish = (value: string) => one.replica.leader().appends.produce(batchOf([value]))

beforeEach(async () => {
  one = await SingleReplica.start(ROOMY)
  one.terms.set(idOf('fair'), { order: 'fair', deliveriesMax: 10 } as LeaseTerms)
})
afterEach(() => one.destroy())

async function begin() {
  const producerId = BigInt(++lastId)
  const start = { producerId, epoch: 0, number: 1, transactionalId: 'id', startedAt: 0, timeoutMs: 1000 }
  await one.replica.leader().stepTransaction({ kind: 'begin', transaction: start })
  let baseSequence = 0
  return {
    send(...values: readonly string[]) {
      const records = values.map((value) => ({
        timestamp: 1,
        key: Buffer.from(value.slice(-1)),
        value: Buffer.from(value),
        headers: [],
      }))
      const batch = encodeRecordBatch({ records, producerId, producerEpoch: 0, baseSequence })
      baseSequence += values.length
      return one.replica
        .leader()
        .appends.produce(batch, 'quorum', { firstSequence: undefined, transactionalId: 'id' })
    },
    end: (outcome: TransactionOutcome) =>
      one.replica.leader().stepTransaction({ kind: outcome, transaction: start }),
  }
}

function valuesIn(batches: readonly Uint8Array[], ranges: readonly { from: number; to: number }[]): string[] {
  const values = batches
    .flatMap((batch) => decodeRecords(batch))
    .filter(({ offset }) => ranges.some(({ from, to }) => from <= offset && offset < to))
    .map(({ value }) => Buffer.from(value!).toString())
  // Slices of one batch may overlap.
  return [...new Set(values)]
}

/** Sends one request, and acknowledges its messages. */
async function consume(mode: Mode): Promise<{ values: string[]; hasMore: boolean }> {
  const request = requestOf(mode)
  if (mode === 'auto' || mode === 'manual') {
    const fetched = await one.fetches.fetch({ ...request, autoAck: mode === 'auto' })
    const values = valuesIn(fetched.batches, [fetched])
    if (mode === 'manual' && values.length > 0)
      await one.fetches.seek({ ...requestOf(mode), target: { kind: 'acknowledge', offset: fetched.to } })
    return { values, hasMore: fetched.cursor < fetched.end }
  }
  let leased: LeaseResponse
  if (mode === 'time') {
    const { arrivals, completeTo } = await one.inOrder.arrivals({ ...request, isRetry: false, windowMs: 0 })
    if (arrivals.length === 0) return { values: [], hasMore: completeTo === 0 }
    const ranges = arrivals.slice(-BOUNDS.messagesMax).map(({ offset }) => ({ from: offset, to: offset + 1 }))
    leased = await one.inOrder.lease({ ...request, ranges, newest: 1, isAlone: false })
  } else leased = await one.leases.lease({ ...request, order: mode })
  const messages = leased.parts.map(({ from, to }) => ({ requestId: request.requestId, from, to }))
  if (messages.length > 0)
    await one.leases.settle({ ...request, settlement: { kind: 'acknowledge' }, messages })
  return { values: valuesIn(leased.batches, leased.parts), hasMore: leased.hasMore === true }
}

async function drain(mode: Mode, afterRequest?: () => void): Promise<string[]> {
  const received: string[] = []
  for (;;) {
    const { values, hasMore } = await consume(mode)
    afterRequest?.()
    if (values.length === 0 && !hasMore) return received
    received.push(...values)
  }
}

test.each([1, 2, 3])(
  'seed %i: every mode receives exactly the committed messages of interleaved transactions',
  async (seed) => {
    const random = new SeededRandom(seed)
    const next = async () => ({ ...(await begin()), values: [] as string[] })
    const open = [await next(), await next(), await next()]
    const committed: string[] = []
    const received = MODES.map((): string[] => [])
    const drainAll = () =>
      Promise.all(MODES.map(async (mode, i) => received[i]!.push(...(await drain(mode)))))
    for (let step = 0; step < 60; step++) {
      const place = random.below(open.length)
      const transaction = open[place]!
      const action = random.below(6)
      if (action === 0) {
        committed.push(`${step}`)
        await publish(`${step}`)
      } else if (action <= 2) {
        if (action === 1) committed.push(...transaction.values)
        await Promise.all([transaction.end(action === 1 ? 'commit' : 'abort'), drainAll()])
        open[place] = await next()
        if (step % 2 === 0) await removeAborts(one)
      } else {
        const values = Array.from({ length: 1 + random.below(5) }, (_, i) => `${step}-${i}`)
        transaction.values.push(...values)
        await Promise.all([transaction.send(...values), drainAll()])
      }
    }
    for (const transaction of open) await transaction.end('abort')
    await drainAll()
    expect(received.map((values) => values.sort())).toEqual(MODES.map(() => committed.sort()))
    for (const mode of MODES)
      expect(await one.fetches.offsets(idOf(mode))).toMatchObject({
        cursor: one.replica.nextOffset,
        unread: 0,
      })
    expect(one.replica.committed.transactions?.removedEnd).toBeGreaterThan(0)
    one.checkConsistency()
  },
)

test('an aborted range that exceeds the cache is no lag, and is crossed in bounded requests', async () => {
  await publish('first')
  const transaction = await begin()
  await Promise.all(Array.from({ length: 80 }, () => transaction.send('x'.repeat(60_000))))
  await transaction.end('abort')
  await one.flushed()
  await one.close()
  await one.open({ ...ROOMY, pagesBytesMax: 200_000 })
  await eventually(async () => expect(await one.fetches.offsets(0)).toMatchObject({ end: 81, unread: 1 }))

  await publish('last')
  const read = jest.spyOn(one.stores.batches, 'read')
  for (const mode of MODES) {
    const received = await drain(mode, () => {
      // Timestamp order scans up to 32 MiB at once.
      expect(read.mock.calls.length).toBeLessThan(mode === 'time' ? 300 : 60)
      read.mockClear()
    })
    expect([mode, received]).toEqual([mode, ['first', 'last']])
  }
})

test.each(['any', 'key', 'fair', 'time'] as const)(
  'in order %s, an aborted message is no job, and the other jobs keep their status',
  async (mode) => {
    const states = async (): Promise<string[]> => {
      const jobs = [0, 1, 2].map((offset) => ({ offset }))
      return (await one.jobs().status({ consumerId: idOf(mode), jobs, waitMs: 0 })).map(
        ({ job }) => job.state,
      )
    }
    await publish('before')
    const transaction = await begin()
    await transaction.send('aborted')
    await publish('after')
    expect(await drain(mode)).toEqual(['before'])
    expect(await states()).toEqual(['completed', 'waiting', 'waiting'])
    await transaction.end('abort')
    expect(await states()).toEqual(['completed', 'unknown', 'waiting'])
    expect(await drain(mode)).toEqual(['after'])
    expect(await states()).toEqual(['completed', 'unknown', 'completed'])
  },
)

test('removed aborts are no lag, are skipped in every mode, and keep the status of earlier jobs', async () => {
  const abort = async (): Promise<void> => {
    const transaction = await begin()
    for (const value of ['x1', 'x2', 'x3']) await transaction.send(value, value)
    await transaction.end('abort')
  }
  await publish('first')
  await abort()
  await publish('last')
  await abort()
  await removeAborts(one)
  expect(await one.messagesInDatabase()).toEqual(['first', 'last', 'x3', 'x3'])
  await one.close()
  await one.open(ROOMY)
  await eventually(async () => expect(await one.fetches.offsets(0)).toMatchObject({ end: 14, unread: 8 }))
  for (const mode of MODES) expect([mode, await drain(mode)]).toEqual([mode, ['first', 'last']])
  for (const mode of ['any', 'key', 'fair', 'time'] as const) {
    const jobs = [0, 3, 7, 9].map((offset) => ({ offset }))
    const statuses = await one.jobs().status({ consumerId: idOf(mode), jobs, waitMs: 0 })
    expect([mode, ...statuses.map(({ job }) => job.state)]).toEqual([
      mode,
      'completed',
      'unknown',
      'completed',
      'unknown',
    ])
  }
})

test.each(['auto', 'manual'] as const)(
  'ack: %s reports deleted messages once if only aborted ones follow',
  async (mode) => {
    await publish('deleted')
    const transaction = await begin()
    await transaction.send('aborted')
    await transaction.end('abort')
    await one.replica.leader().trim(1)
    const fetch = () => one.fetches.fetch({ ...requestOf(mode), autoAck: mode === 'auto' })
    expect([await fetch(), await fetch()]).toMatchObject([{ skipped: 1 }, { skipped: 0, cursor: 2 }])
  },
)

const jobOf = (mode: Mode, offset: number) => ({ consumerId: idOf(mode), offset, timestamp: 1 })

async function statusOf(offset: number, version?: string) {
  const jobs = [{ offset, timestamp: 1, ...(version !== undefined && { version }) }]
  return (await one.jobs().status({ consumerId: idOf('any'), jobs, waitMs: 600_000 }))[0]!.job
}

test('the job of an open transaction waits without its key, and is unknown as soon as that is aborted', async () => {
  const [aborted, committed] = [await begin(), await begin()]
  await committed.send('a')
  await aborted.send('b')
  await committed.send('c')
  await aborted.send('d')
  const waiting = await statusOf(3)
  expect(waiting).toMatchObject({ state: 'waiting', key: undefined })
  expect(await one.jobs().retry(jobOf('any', 3), { order: 'any' })).toEqual({
    job: waiting,
    isRetried: false,
  })

  const watch = jest.spyOn(one.replica.leader().jobWatchers, 'watch')
  const polls = [1, 2, 3].map((offset) => statusOf(offset, waiting.version))
  await eventually(() => expect(watch).toHaveBeenCalledTimes(3))
  await aborted.end('abort')
  const unknown = { state: 'unknown', key: undefined }
  expect(await Promise.all([polls[0], polls[2]])).toMatchObject([unknown, unknown])
  expect(await statusOf(3, waiting.version)).toMatchObject(unknown)
  expect(await one.jobs().cancel(jobOf('any', 3))).toMatchObject(unknown)

  await committed.end('commit')
  expect(await drain('any')).toEqual(['a', 'c'])
  expect(await polls[1]).toMatchObject({ key: 'c' })
  expect(await statusOf(2)).toMatchObject({ state: 'completed' })
})

test.each([
  ['commit', ['b', 'd', 'later']],
  ['abort', ['later']],
] as const)(
  'a job that is cancelled before the %s never runs, and releases no other early',
  async (end, values) => {
    const modes = ['any', 'key', 'partition', 'fair', 'time'] as const
    const transaction = await begin()
    await transaction.send('a', 'b', 'c', 'd')
    await publish('later')
    for (const mode of modes) {
      for (const offset of [0, 2])
        expect(await one.jobs().cancel(jobOf(mode, offset))).toMatchObject({
          state: 'cancelled',
          key: undefined,
        })
      expect([mode, await drain(mode)]).toEqual([mode, []])
    }
    await transaction.end(end)
    for (const mode of modes) expect([mode, (await drain(mode)).sort()]).toEqual([mode, values])
    expect([await statusOf(0), await statusOf(2)]).toMatchObject([
      { state: 'cancelled' },
      { state: 'cancelled' },
    ])
  },
)
