import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import {
  appendTimeAt,
  decodeRecords,
  encodeRecordBatch,
  stampAppendTime,
  stampBatch,
  toJoinable,
  toOffset,
  withAppendTime,
  withArrivalTime,
  encodeJoinedBatch,
} from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { ManualClock } from '@sluice/foundation/testing'
import { checkFiles, isOnline, readManifest } from '../src/backup/manifest.js'
import { openContents } from '../src/backup/online/backup-contents.js'
import { HttpClusterReader } from '../src/backup/online/cluster-reader.js'
import { backUpOnline } from '../src/backup/online/online-backup.js'
import { type Messages, messagesIn, ModelCluster, type ModelPartition } from './model-cluster.js'

const DAY_MS = 86_400_000
let folder: string
let cluster: ModelCluster
let clock: ManualClock

beforeEach(async () => {
  folder = await mkdtemp(path.join(os.tmpdir(), 'sluice-backup-'))
  cluster = new ModelCluster()
  clock = new ManualClock()
})

afterEach(() => rm(folder, { recursive: true }))

interface Copy {
  readonly messages: Messages
  readonly finished: readonly string[]
}

/** Takes a backup, and returns what it has of each topic, without the erased messages. */
async function backUp(name = 'backup', earlier?: string): Promise<Readonly<Record<string, Copy>>> {
  const target = path.join(folder, name)
  cluster.reads.length = 0
  await backUpOnline({ reader: cluster, target, clock, earlier: earlier && path.join(folder, earlier) })
  return contentsOf(target)
}

async function contentsOf(directory: string): Promise<Readonly<Record<string, Copy>>> {
  const manifest = readManifest(directory)
  if (!isOnline(manifest)) throw new Error('not an online backup')
  await checkFiles(directory, manifest)
  const contents = await openContents(directory, manifest)
  const copies: Record<string, Copy> = {}
  for (const { groupId, topic, erased = [] } of contents.metadata.topics.flatMap(
    ({ partitions }) => partitions,
  )) {
    const { start, consumers, producers, batches } = await contents.partition(groupId)
    const read: Uint8Array[] = []
    for await (const batch of batches) read.push(batch)
    expect(Number(String(producers))).toBe(manifest.partitions.find(({ id }) => id === groupId)!.end)
    const messages = messagesIn(read, start).filter(([offset]) => !erased.includes(offset))
    copies[topic] = { messages, finished: JSON.parse(String(consumers ?? '[]')) as string[] }
  }
  return copies
}

function filled(topic: string, ...values: string[]): ModelPartition {
  const partition = cluster.topic(topic)
  for (const value of values) partition.append(value)
  return partition
}

/** Makes a change just before the first read with this description. */
function before(read: string, change: () => void): void {
  const { beforeRead } = cluster
  let isDone = false
  cluster.beforeRead = (next) => {
    beforeRead(next)
    if (next !== read || isDone) return
    isDone = true
    change()
  }
}

const valuesOf = (copy: Copy | undefined): string[] => copy?.messages.map(([, value]) => value) ?? []

test('a backup has every Kafka group if a rewrite of the group log ends while it is copied', async () => {
  cluster.apply({ kind: 'create-group-log' })
  const log = filled('kafka:groups', 'a', 'b')
  before('producers kafka:groups', () => {
    filled('kafka:groups', 'commit of a', 'copy of a')
    before('batches kafka:groups 2', () => {
      log.append('copy of b')
      log.start = 3
    })
  })
  await backUp()
  const copied = expect.objectContaining({ name: 'kafka:groups.1', start: 3, end: 5 })
  expect(readManifest(path.join(folder, 'backup'))).toHaveProperty(
    'partitions',
    expect.arrayContaining([copied]),
  )
})

describe('messages that move during a backup', () => {
  test.each(Array.from({ length: 30 }, (_, seed) => seed))(
    'a message that is released, dead-lettered and redriven at random times is still pending (seed %i)',
    async (seed) => {
      const random = new SeededRandom(seed)
      const orders = filled('orders', 'other')
      cluster.addGroup('orders', 'dead')
      cluster.apply({ kind: 'create-schedule-log', topic: 'orders', createsTopic: false })
      const log = filled('orders:scheduled', 'waiting')
      const deadLetter = [
        () => cluster.topic('dead').append('order', { isDeadLetter: true }),
        () => orders.finished.push('order'),
      ]
      const reopen = () => (orders.finished = [])
      const trim = () => (cluster.topic('dead').start = cluster.topic('dead').end)
      const erase = () => {
        const { start, end } = cluster.topic('dead')
        cluster.apply({
          kind: 'erase-message',
          groupId: cluster.idOf('dead'),
          offset: end - 1,
          logStart: start,
        })
      }
      const steps = [
        () => orders.append('order'),
        () => log.append('released'),
        ...[trim, erase, trim].flatMap((remove) => [...deadLetter, reopen, remove]),
      ]
      for (const step of steps.splice(0, seed % 10)) step()
      cluster.beforeRead = () => {
        while (steps.length > 0 && random.next() < 0.3) steps.shift()!()
      }

      const copies = await backUp()

      const isWaiting = !valuesOf(copies['orders:scheduled']).includes('released')
      const isStored = valuesOf(copies['orders']).includes('order')
      const isUnfinished = !copies['orders']!.finished.includes('order')
      const isDeadLetter = valuesOf(copies['dead']).includes('order')
      expect(isWaiting || isStored).toBe(true)
      expect(isUnfinished || (isStored && isDeadLetter)).toBe(true)
    },
  )

  test('a dead letter that is redriven between the passes, before it could be copied, causes another round', async () => {
    const orders = filled('orders', 'order')
    const dead = filled('dead')
    cluster.addGroup('orders', 'dead')
    cluster.apply({ kind: 'alter-topic', topic: 'dead', settings: { retentionMs: DAY_MS } })
    before('consumers orders', () => {
      dead.append('order', { isDeadLetter: true })
      orders.finished = ['order']
    })
    before('producers dead', () => {
      orders.finished = []
      dead.start = dead.end
    })
    expect((await backUp())['orders']).toEqual({ messages: [[0, 'order']], finished: [] })
  })

  test('input that is processed and deleted with an aborted range between the passes causes another round', async () => {
    const input = filled('input', 'order', 'aborted')
    before('producers input', () => {
      input.finished = ['order']
      input.start = input.restorableFrom = input.end
    })
    expect((await backUp())['input']).toEqual({ messages: [], finished: ['order'] })
  })

  test('a redrive that overtakes every round fails the backup, which is then not taken for a complete one', async () => {
    const dead = filled('dead')
    cluster.beforeRead = (read) => {
      if (read !== 'consumers dead') return
      dead.append('order', { isDeadLetter: true })
      dead.start = dead.end
    }
    await expect(backUp()).rejects.toThrow('new messages of dead.1 are being redriven or deleted')
    expect(() => readManifest(path.join(folder, 'backup'))).toThrow('does not contain a complete backup')
  })

  test('a dead-letter topic that is redriven and deleted during the backup causes another round', async () => {
    const orders = filled('orders', 'order')
    cluster.addGroup('orders', 'dead')
    before('consumers orders', () => {
      cluster.topic('dead').append('order', { isDeadLetter: true })
      orders.finished = ['order']
    })
    before('producers dead', () => {
      orders.finished = []
      cluster.apply({ kind: 'delete-topic', topic: 'dead' })
    })
    expect(await backUp()).toEqual({ orders: { messages: [[0, 'order']], finished: [] } })
  })
})

describe('Kafka transactions', () => {
  beforeEach(() => {
    cluster.apply({ kind: 'create-group-log' })
    filled('plain', 'a')
    filled('orders', 'a').hasTransactions = true
  })

  const steps = (): string[] => [
    ...new Set(cluster.reads.filter((read) => /^(pause|resume|producers)/.test(read))),
  ]
  const pauses = (): string[] => cluster.reads.filter((read) => read.startsWith('pause'))
  const manifest = () => readManifest(path.join(folder, 'backup'))

  test('commits are paused only for the group log, dead letters and the topics with transactions', async () => {
    filled('dead')
    cluster.addGroup('orders', 'dead')
    await backUp()
    expect(steps()).toEqual([
      'pause 5000',
      'producers kafka:groups',
      'producers dead',
      'producers orders',
      'resume',
      'producers plain',
    ])
    expect(manifest()).toHaveProperty('whole_transactions', true)
  })

  test("a topic's first transaction after the pause causes another round", async () => {
    before('producers plain', () => {
      for (const topic of ['orders', 'plain']) filled(topic, 'b').hasTransactions = true
    })
    const { orders, plain } = await backUp()
    expect([...valuesOf(orders), ...valuesOf(plain)]).toEqual(['a', 'b', 'a', 'b'])
  })

  test('each interrupted pause is followed by a longer one', async () => {
    cluster.pausesLast = [false, false, false, false]
    await backUp()
    expect(pauses()).toEqual([5000, 10_000, 20_000, 40_000, 60_000].map((ms) => `pause ${ms}`))
  })

  test('a backup that fails resumes the commits', async () => {
    before('producers orders', () => {
      throw new Error('no quorum')
    })
    await expect(backUp()).rejects.toThrow('no quorum')
    expect(cluster.reads.at(-1)).toBe('resume')
  })

  test('the backup of a cluster that cannot pause does not claim whole transactions', async () => {
    cluster.pausesLast = undefined
    await backUp()
    expect(manifest()).toHaveProperty('whole_transactions', false)
  })
})

test('a backup has the group log if the first transaction creates it during the backup', async () => {
  const orders = filled('orders', 'a')
  before('consumers orders', () => {
    cluster.apply({ kind: 'create-group-log' })
    orders.hasTransactions = true
  })
  expect(await backUp()).toHaveProperty(['kafka:groups'])
})

describe('changes of topics during a backup', () => {
  test('a deleted topic is left out, and one that is created again has only its new messages', async () => {
    filled('gone', 'a')
    filled('again', 'old')
    before('producers gone', () => cluster.apply({ kind: 'delete-topic', topic: 'gone' }))
    before('consumers again', () => {
      cluster.apply({ kind: 'delete-topic', topic: 'again' })
      filled('again', 'new')
    })
    expect(await backUp()).toEqual({ again: { messages: [[0, 'new']], finished: [] } })
  })

  test('retention that overtakes the copy moves its start', async () => {
    const orders = filled('orders', 'a', 'b')
    cluster.apply({ kind: 'alter-topic', topic: 'orders', settings: { retentionMessages: 1 } })
    before('producers orders', () => {
      filled('orders', 'c', 'd')
      orders.start = 3
    })
    expect((await backUp())['orders']!.messages).toEqual([[3, 'd']])
  })

  test('a message that compaction removes after the end was captured is replaced by its successor', async () => {
    const orders = filled('orders', 'a=1')
    before('producers orders', () => filled('orders', 'b=1', 'c=1'))
    before('batches orders 1', () => {
      orders.append('b=2')
      orders.compact(1, 3, [1])
    })
    expect(valuesOf((await backUp())['orders'])).toEqual(['a=1', 'c=1', 'b=2'])
  })

  test('a batch that compaction has merged with copied ones adds only its other messages', async () => {
    const orders = filled('orders', 'a=1', 'b=1', 'c=1', 'b=2')
    before('batches orders 1', () => orders.compact(0, 3, [1]))
    expect((await backUp())['orders']!.messages).toEqual([
      [0, 'a=1'],
      [2, 'c=1'],
      [3, 'b=2'],
    ])
  })

  test('a partition whose last batch was emptied is copied to its end, and so is its increment', async () => {
    const orders = filled('orders', 'failed', 'done', 'done')
    before('batches orders 2', () => orders.compact(1, 3, [1, 2]))
    expect((await backUp('first'))['orders']!.messages[0]).toEqual([0, 'failed'])
    orders.append('new')
    expect(valuesOf((await backUp('second', 'first'))['orders'])).toEqual(['failed', 'new'])
  })

  test.each([
    ['its retention time', () => clock.advance(DAY_MS)],
    ['a leader change', () => (cluster.topic('orders').term += 1)],
  ])('a key does not reappear if its tombstone expires after %s', async (_, pass) => {
    const orders = filled('orders', 'a=1', 'a deleted', 'b=1')
    before('batches orders 1', () => {
      pass()
      orders.compact(0, 1, [0])
      orders.compact(1, 2, [1])
    })
    expect((await backUp())['orders']!.messages).toEqual([[2, 'b=1']])
  })

  test('a forced recovery fails the backup', async () => {
    filled('orders', 'a')
    const recovery = { planId: 'plan', operator: 'me', lost: [], skipsIds: true, summary: '' }
    before('producers orders', () => cluster.apply({ kind: 'begin-recovery', ...recovery }))
    await expect(backUp()).rejects.toThrow('the cluster was recovered or replaced during the backup')
  })
})

describe('an incremental backup', () => {
  const firstSegment = (): string =>
    path.join(folder, 'first', `partitions/${cluster.idOf('orders')}/000001.batches`)

  test.each([
    ['continues inside a joined batch', 1, 'batches orders 2'],
    ['starts over if a joined batch has another history', 2, 'batches orders 0'],
  ])('%s, and keeps the append times', async (_, laterTerm, read) => {
    const times = [1, 2, 3, 4].map((ms) => clock.now() + ms)
    const batchesOf = (term: number): Uint8Array[] =>
      times.map((timestamp, offset) => {
        const record = { timestamp, key: null, value: Buffer.from('v'), headers: [] }
        const batch = encodeRecordBatch({ records: withAppendTime(withArrivalTime([record], timestamp)) })
        stampAppendTime(batch, timestamp)
        stampBatch(batch, toOffset(offset), term)
        return batch
      })
    Object.assign(cluster.topic('orders'), { batches: batchesOf(1).slice(0, 2), end: 2 })
    await backUp('first')
    const all = batchesOf(laterTerm).map((batch) => toJoinable(batch)!)
    const joined = encodeJoinedBatch({
      ...all[0]!,
      parts: all.flatMap(({ parts }) => parts),
      records: all.flatMap(({ records }) => records),
    })
    Object.assign(cluster.topic('orders'), { batches: [joined], end: 4 })
    await backUp('second', 'first')
    expect(cluster.reads.filter((one) => one.startsWith('batches'))).toEqual(['batches orders 1', read])

    const directory = path.join(folder, 'second')
    const manifest = readManifest(directory)
    if (!isOnline(manifest)) throw new Error('not an online backup')
    const { batches } = await (await openContents(directory, manifest)).partition(cluster.idOf('orders'))
    const copied: unknown[] = []
    for await (const batch of batches)
      copied.push(...decodeRecords(batch).map(({ offset }) => appendTimeAt(batch, offset)))
    expect(copied).toEqual(times)
  })

  test('reads only new messages, shares large files, and is complete without the earlier backup', async () => {
    const large = 'x'.repeat(5_000_000)
    filled('orders', 'a', large, 'b')
    await backUp('first')
    const { size } = await stat(firstSegment())
    filled('orders', 'c')
    await backUp('second', 'first')
    expect(cluster.reads.filter((read) => read.startsWith('batches'))).toEqual([
      'batches orders 2',
      'batches orders 3',
    ])
    expect(await stat(firstSegment())).toMatchObject({ nlink: 2, size })
    await rm(path.join(folder, 'first'), { recursive: true })
    const values = valuesOf((await contentsOf(path.join(folder, 'second')))['orders'])
    expect(values.map(({ length }) => length)).toEqual([1, large.length, 1, 1])
  })

  test.each<[string, (orders: ModelPartition) => unknown, Messages]>([
    [
      'retention',
      (orders) => (orders.start = 1),
      [
        [1, 'b'],
        [2, 'c'],
        [3, 'd'],
      ],
    ],
    ['retention beyond the earlier end', (orders) => (orders.start = 3), [[3, 'd']]],
    [
      'an expired tombstone',
      (orders) => {
        orders.compact(0, 1, [0])
        orders.compact(2, 3, [2])
      },
      [
        [1, 'b'],
        [3, 'd'],
      ],
    ],
    [
      'a forced recovery that replaced messages',
      (orders) => {
        Object.assign(orders, { batches: orders.batches.slice(0, 1), end: 1, term: 1_000_001 })
        filled('orders', 'x', 'y')
      },
      [
        [0, 'a'],
        [1, 'x'],
        [2, 'y'],
      ],
    ],
    [
      'a topic that was created again',
      () => {
        cluster.apply({ kind: 'delete-topic', topic: 'orders' })
        filled('orders', 'new')
      },
      [[0, 'new']],
    ],
    [
      'damage to the earlier backup',
      () => writeFile(firstSegment(), 'damaged'),
      [
        [0, 'a'],
        [1, 'b'],
        [2, 'c'],
        [3, 'd'],
      ],
    ],
  ])('has what the cluster has after %s', async (_, change, expected) => {
    const orders = filled('orders', 'a', 'b')
    await backUp('first')
    filled('orders', 'c', 'd')
    await change(orders)
    expect((await backUp('second', 'first'))['orders']!.messages).toEqual(expected)
  })
})

test("a partition's state is read again from its beginning if the leader has lost the snapshot", async () => {
  const chunks = [
    ['one', 'ab'],
    ['two', 'xy'],
    ['two', 'z'],
  ]
  const paths: string[] = []
  const reader = new HttpClusterReader({
    request: (_method, route) => {
      const [snapshot, text] = chunks[paths.push(route) - 1]!
      return Promise.resolve({ start: 0, end: 0, snapshot, size_bytes: 3, data: btoa(text!) })
    },
  })
  expect(String((await reader.state(7, 'consumers')).bytes)).toBe('xyz')
  expect(paths.at(-1)).toBe(
    '/backup/partitions/7/state?part=consumers&snapshot=two&position=2&reads_outcomes=true',
  )
})

describe('aborted messages whose ranges have been removed', () => {
  test('are not in a backup that read them while their transaction was open', async () => {
    const orders = filled('orders', 'a', 'open', 'open', 'b')
    orders.openFrom = 1
    before('producers orders', () => orders.removeAborted(3))
    expect(valuesOf((await backUp())['orders'])).toEqual(['a', 'b'])
  })

  test('are not inherited from an earlier backup', async () => {
    const orders = filled('orders', 'a', 'open', 'b')
    orders.openFrom = 1
    await backUp('full')
    orders.removeAborted(2)
    expect(valuesOf((await backUp('incremental', 'full'))['orders'])).toEqual(['a', 'b'])
  })

  test('are not inherited from a backup in which they were committed before a restore aborted them', async () => {
    const orders = filled('orders', 'a', 'aborted by the restore', 'b')
    await backUp('full')
    const restore = { planId: 'restore', operator: 'me', lost: [], skipsIds: true, summary: '' }
    cluster.apply({ kind: 'begin-recovery', ...restore })
    orders.openFrom = 1
    orders.removeAborted(2)
    expect(valuesOf((await backUp('incremental', 'full'))['orders'])).toEqual(['a', 'b'])
  })

  test('are replaced before commits are paused', async () => {
    cluster.apply({ kind: 'create-group-log' })
    const orders = Object.assign(filled('orders', 'a', 'open', 'b'), { openFrom: 1, hasTransactions: true })
    before('consumers orders', () => orders.removeAborted(2))
    expect(valuesOf((await backUp())['orders'])).toEqual(['a', 'b'])
    const paused = cluster.reads.slice(cluster.reads.indexOf('pause 5000'))
    expect(paused.filter((read) => read.startsWith('batches'))).toEqual([])
  })

  test('are read again without the committed messages before them, and leave no small files', async () => {
    const orders = filled('orders', 'a')
    for (let count = 1; count <= 4; count++) {
      const from = filled('orders', 'open', 'b').end - 2
      orders.openFrom = from
      await backUp(`${count}`, count === 1 ? undefined : `${count - 1}`)
      if (count > 1) expect(cluster.reads).not.toContain(`batches orders ${from - 3}`)
      expect(readManifest(path.join(folder, `${count}`))).toMatchObject({
        partitions: [{ segments: [{ end: from }, { end: orders.end }] }],
      })
      orders.removeAborted(from + 1)
    }
    expect(valuesOf((await backUp('last', '4'))['orders'])).toEqual(['a', 'b', 'b', 'b', 'b'])
  })

  test('do not make an incremental backup read the earlier messages again', async () => {
    const orders = filled('orders', 'a', 'b')
    await backUp('full')
    filled('orders', 'open', 'c').openFrom = 2
    orders.removeAborted(3)
    expect(valuesOf((await backUp('incremental', 'full'))['orders'])).toEqual(['a', 'b', 'c'])
    expect(cluster.reads).not.toContain('batches orders 0')
  })
})
