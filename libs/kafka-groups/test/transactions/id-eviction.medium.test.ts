import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { invariant } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import { idLimitsOf, type ProducerEpoch, TRANSACTION_LIMITS } from '../../src/index.js'
import { LoggedTable } from './logged-table.js'

const IDS_MAX = 200
const { evictableMs, keptPerSeries } = TRANSACTION_LIMITS

type IdUse = 'commit' | 'abort' | 'empty'
type Committable = ProducerEpoch & { readonly id: string }

let host: LoggedTable
beforeEach(() => {
  host = new LoggedTable({ idsMax: IDS_MAX, retentionMs: Infinity })
})
afterEach(() => host.table.checkConsistency())

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i)

const tryInit = (id: string, principal = 'key') =>
  host.table.init(id, { principal, timeoutMs: 10_000, current: undefined })

const end = ({ id, ...producer }: Committable, outcome: 'commit' | 'abort') =>
  host.table.end(id, { ...producer, outcome, connectedAt: host.now })

function use(id: string, outcome: IdUse = 'commit', principal = 'key'): Committable {
  const result = tryInit(id, principal)
  invariant(result.kind === 'initialised', `${id} is initialised`)
  const producer = { producerId: result.producerId, epoch: result.epoch }
  if (outcome === 'empty') return { id, ...producer }
  const participants = { partitions: [1], topics: ['out'], groups: [] }
  host.table.add(id, { ...producer, ...participants, principal, connectedAt: host.now, retriesEnd: true })
  end({ id, ...producer }, outcome)
  host.completeAll()
  return { id, ...producer }
}

/** Takes one checkpoint for each number, with two subtasks, and returns the transactions. */
function checkpoints(job: string, numbers: readonly number[], outcome: IdUse = 'commit'): Committable[] {
  return numbers.flatMap((number) => {
    host.advance(evictableMs / 10)
    return [0, 1].map((subtask) => use(`${job}-${subtask}-${number}`, outcome))
  })
}

/** Takes twice as many new ids as the limit allows, with a failover in the middle. */
function churn(idOf: (n: number) => string, outcome: IdUse = 'commit', principal = 'key'): void {
  for (const n of range(0, 2 * IDS_MAX)) {
    host.advance(evictableMs / 10)
    use(idOf(n), outcome, principal)
    if (n === IDS_MAX) host.reload()
  }
}

const incrementing = (n: number): string => `running-${n % 2}-${n >> 1}`

describe.each<[string, (n: number) => string, IdUse]>([
  ['commits with new ids', incrementing, 'commit'],
  ['only initialises new ids', incrementing, 'empty'],
  ['has many subtasks', (n) => `running-${n % 40}-${Math.floor(n / 40)}`, 'commit'],
  ['has ids of another form', (n) => `running/${n}`, 'commit'],
])('while another job of its key %s, a job resumes from a savepoint', (_, idOf, outcome) => {
  test.each<[string, () => Committable[]]>([
    ['that is its only checkpoint', () => checkpoints('job', [41])],
    ['after it has filled the coordinator itself', () => checkpoints('job', range(0, IDS_MAX)).slice(-2)],
    [
      'that other commits, aborts and empty checkpoints have followed',
      () => {
        const saved = checkpoints('job', range(0, 4)).slice(0, 2)
        checkpoints('job', range(4, 20), 'abort')
        checkpoints('job', range(20, 40), 'empty')
        return saved
      },
    ],
    ['with pooled ids', () => checkpoints('job', [0, 1, 2, 0, 1, 0]).slice(-4)],
  ])('%s', (__, stop) => {
    const saved = stop()
    churn(idOf, outcome)
    expect(host.table.ids()).toHaveLength(IDS_MAX)
    expect(saved.map((transaction) => end(transaction, 'commit').kind)).toEqual(saved.map(() => 'decided'))
  })
})

test('a stopped job keeps as many checkpoints as a running one, and idle producers keep their ids', () => {
  const idle = range(0, 40).map((n) => use(`checkout-${n}`).id)
  checkpoints('job', range(0, 60))
  churn(incrementing)
  const ids = host.table.ids()
  expect(ids).toEqual(expect.arrayContaining(idle))
  expect(ids.filter((id) => id.startsWith('job-0-'))).toEqual(range(21, 60).map((n) => `job-0-${n}`))
})

test('a burst of new ids is rejected before it evicts the newest ids of a stopped job', () => {
  const saved = checkpoints('job', range(0, 20)).slice(-2 * keptPerSeries)
  host.advance(evictableMs)
  for (const n of range(0, IDS_MAX - saved.length)) use(incrementing(n))
  expect(tryInit(incrementing(IDS_MAX))).toMatchObject({ errorCode: ErrorCode.POLICY_VIOLATION })
  expect(host.table.ids().filter((id) => id.startsWith('job'))).toEqual(saved.map(({ id }) => id))
  expect(host.table.peakLoad.idCount).toBe(IDS_MAX)
})

test('abandoned jobs do not lock their key out, and the oldest is evicted first', () => {
  churn((n) => `job${n}-0-1`)
  expect(host.table.ids()).toEqual(range(IDS_MAX, 2 * IDS_MAX).map((n) => `job${n}-0-1`))
  expect(host.table.peakLoad.idCount).toBe(IDS_MAX)
})

test('superseded ids count as room once they can be evicted', () => {
  for (const n of range(0, IDS_MAX)) use(incrementing(n))
  const full = host.table.peakLoad
  expect(full.idCount).toBe(IDS_MAX)
  host.advance(evictableMs)
  expect(host.table.peakLoad.idCount).toBe(2 * keptPerSeries)
  expect(host.table.peakLoad.sizeBytes).toBeLessThan(full.sizeBytes / 10)
})

test("a key's churn neither evicts another key's ids nor reduces its share", () => {
  const own = checkpoints('job', range(0, IDS_MAX / 4))
  churn(incrementing, 'commit', 'other')
  own.push(...checkpoints('job', range(IDS_MAX / 4, IDS_MAX / 2)))
  expect(host.table.ids().filter((id) => id.startsWith('job'))).toEqual(own.map(({ id }) => id))
})

test('keys whose jobs keep running end up with equal shares, whichever came first', () => {
  const keys = ['a', 'b', 'c', 'd', 'e']
  const run = (key: string, n: number): void => {
    host.advance(evictableMs)
    use(`${key}-0-${n}`, 'empty', key)
  }
  for (const key of keys) for (const n of range(0, IDS_MAX)) run(key, n)
  for (const n of range(IDS_MAX, 3 * IDS_MAX)) for (const key of keys) run(key, n)
  const counts = keys.map((key) => host.table.ids().filter((id) => id.startsWith(key)).length)
  expect(Math.min(...counts)).toBeGreaterThan(0.9 * Math.max(...counts))
})

test('the size limit rises with the number of ids, but does not fall with it', () => {
  const { idsMax, stateBytesMax } = TRANSACTION_LIMITS
  expect([idsMax / 2, 3 * idsMax].map((max) => idLimitsOf(max).stateBytesMax)).toEqual([
    stateBytesMax,
    3 * stateBytesMax,
  ])
})
