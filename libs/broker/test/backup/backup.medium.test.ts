import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { Readable } from 'node:stream'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import {
  encodeRecordBatch,
  encodeSparseBatch,
  jobOptionHeaders,
  splitBatches,
  stampBatch,
  toOffset,
} from '@sluice/domain'
import { freePorts, messageOf } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, MetadataState } from '@sluice/metadata'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { pino } from 'pino'
import { BackupReads } from '../../src/backup/backup-reads.js'
import { restoredState, withDroppedSpans } from '../../src/backup/restored-partition.js'
import type { BackupContents } from '../../src/backup/restored-partition.js'
import { Broker } from '../../src/broker.js'
import { readBrokerConfig } from '../../src/config.js'
import { decodePartitionState, encodePartitionState } from '../../src/copying/partition-snapshot.js'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { restoreBroker } from '../../src/restore-broker.js'
import { INFO, LIMITS, SingleReplica } from '../single-replica.js'

function batchAt(offset: number, priority = 0): Uint8Array {
  const bytes = encodeRecordBatch({
    records: [{ timestamp: 1, key: null, value: Buffer.from('a'), headers: jobOptionHeaders({ priority }) }],
  })
  stampBatch(bytes, toOffset(offset), 1)
  return bytes
}

function emptiedAt(offset: number): Uint8Array {
  const bytes = encodeSparseBatch({ records: [], offsetCount: 1, maxTimestamp: 1 })
  stampBatch(bytes, toOffset(offset), 1)
  return bytes
}

describe('reading a partition for a backup', () => {
  let single: SingleReplica
  let reads: BackupReads
  const FIRST_CHUNK = { part: 'producers', snapshot: undefined, position: 0 } as const

  beforeEach(async () => {
    single = await SingleReplica.start(LIMITS, { ...INFO, erased: [1] })
    const reader = new PartitionReader({
      readBatches: (groupId, offset, bytesMax) => single.stores.batches.read(groupId, offset, bytesMax),
      offsetAtTime: () => Promise.resolve(undefined),
    })
    reads = new BackupReads(reader, 50)
    for (let i = 0; i < 3; i++) await single.replica.leader().appends.produce(batchAt(0))
  })

  afterEach(() => single.destroy())

  test('returns the retained batches as they are stored, with erased messages', async () => {
    await single.replica.leader().trim(1)
    const { head, bytes } = await reads.batches(single.replica, 0)
    expect(head).toMatchObject({ start: 1, end: 3 })
    expect(splitBatches(bytes).batches.map(({ length }) => length)).toEqual([
      batchAt(1).length,
      batchAt(2).length,
    ])
    expect((await reads.batches(single.replica, 3)).bytes).toHaveLength(0)
  })

  test('the chunks of a state belong to one instant, and include the fenced idempotency keys', async () => {
    const id = 'f'.repeat(32)
    await single.replica.leader().appends.resolveKeys([id])
    const { head, bytes: first } = await reads.state(single.replica, FIRST_CHUNK)
    await single.replica.leader().appends.produce(batchAt(0))
    let bytes = first
    while (bytes.length < head.sizeBytes) {
      const next = await reads.state(single.replica, {
        ...FIRST_CHUNK,
        snapshot: head.snapshot,
        position: bytes.length,
      })
      bytes = Buffer.concat([bytes, next.bytes])
    }
    expect(await decodePartitionState(bytes)).toMatchObject({ nextOffset: 3, fenced: [{ id }] })
  })

  test('only a few unfinished snapshots are kept in memory', async () => {
    for (let i = 0; i < 4; i++) await reads.state(single.replica, FIRST_CHUNK)
    await expect(reads.state(single.replica, FIRST_CHUNK)).rejects.toMatchObject({ code: 'OVERLOADED' })
  })
})

describe('restoring a broker', () => {
  const STATE = { appliedIndex: 9, appliedTerm: 4, logStart: 0, nextOffset: 3, cursors: [], sequences: [] }
  let directory: string
  let ports: readonly number[]
  let prefix: string
  const running: Promise<Broker>[] = []
  let stopping: AbortController

  beforeEach(async () => {
    directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-restore-'))
    ports = await freePorts(2)
    prefix = `restore_${randomBytes(6).toString('hex')}`
    stopping = new AbortController()
  })

  afterEach(async () => {
    stopping.abort()
    for (const started of await Promise.allSettled(running.splice(0)))
      if (started.status === 'fulfilled') await started.value.stop()
    await rm(directory, { recursive: true })
  })

  function envOf(id: number, brokerCount = 1): Record<string, string> {
    const database = new URL(process.env['SLUICE_TEST_POSTGRES_URL'] ?? '')
    database.pathname = `/${prefix}_${id}`
    return {
      SLUICE_CLUSTER_ID: 'new',
      SLUICE_BOOTSTRAP_BROKERS: ports
        .slice(0, brokerCount)
        .map((port, i) => `${i + 1}=127.0.0.1:${port}`)
        .join(),
      BROKER_ID: String(id),
      BROKER_PORT: String(ports[id - 1]),
      BROKER_DATA_DIR: path.join(directory, String(id)),
      BROKER_DATABASE_URL: database.href,
      BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
      BROKER_LOG_SEGMENT_BYTES: String(1024 * 1024),
    }
  }

  function backupOf(offsets: readonly number[], id = 'one'): BackupContents {
    const state = new MetadataState()
    const brokers = [{ id: 7, host: '127.0.0.1', port: 1, uuid: '' }]
    state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'old', brokers, settings: DEFAULT_SETTINGS })
    state.apply(2, { kind: 'create-topic', at: 1, topic: 'orders', partitions: 1 })
    return {
      id,
      at: 1,
      metadata: state.toJSON(),
      partition: async () => ({
        start: 1,
        consumers: undefined,
        producers: await encodePartitionState(STATE),
        // Work-queue retention can empty a partition's last batch.
        batches: Readable.from(offsets.map((offset) => (offset === 2 ? emptiedAt : batchAt)(offset))),
      }),
    }
  }

  function start(env: Record<string, string>): Promise<Broker> {
    const onFatal = (error: Error): void => {
      throw error
    }
    const starting = Broker.start(
      readBrokerConfig(env),
      pino({ level: 'silent' }),
      { onFatal },
      stopping.signal,
    )
    running.push(starting)
    return starting
  }

  test('the broker does not start until a restore is complete, and is not restored again once it has', async () => {
    const env = envOf(1)
    await expect(restoreBroker(env, backupOf([0, 2]))).rejects.toThrow('continues at offset 2 instead of 1')
    await expect(restoreBroker(env, backupOf([1]))).rejects.toThrow('ends at offset 2 instead of 3')
    await expect(start(env)).rejects.toThrow('did not finish: run the same restore again')
    await expect(restoreBroker(env, backupOf([1, 2], 'other'))).rejects.toThrow(
      'was restored from another backup',
    )

    expect(await restoreBroker(env, backupOf([0, 1, 2]))).toEqual({ brokerId: 1, replicaCount: 1 })
    const unconfigured = { ...env, SLUICE_CLUSTER_ID: '', SLUICE_BOOTSTRAP_BROKERS: '', BROKER_ID: '' }
    await expect(start(unconfigured)).rejects.toThrow('start it with the settings of the restore')
    const { port } = await start(env)
    await eventually(async () => {
      const status: unknown = await (await fetch(`http://127.0.0.1:${port}/status`)).json()
      expect(status).toMatchObject({ partitions: [{ name: 'orders.1', role: 'leader', end: 3 }] })
    }, 20_000)
    await expect(restoreBroker(env, backupOf([1, 2]))).rejects.toThrow('belongs to a broker that has data')
  })

  test("the old cluster's id, and a database that has data, are rejected", async () => {
    const backup = backupOf([1, 2])
    await expect(restoreBroker({ ...envOf(1), SLUICE_CLUSTER_ID: 'old' }, backup)).rejects.toThrow(
      'choose a new id',
    )
    await restoreBroker(envOf(1), backup)
    const elsewhere = { ...envOf(1), BROKER_DATA_DIR: path.join(directory, 'elsewhere') }
    await expect(restoreBroker(elsewhere, backup)).rejects.toThrow('the database already contains')
  })

  test('a restored broker does not form a cluster with an empty one', async () => {
    await restoreBroker(envOf(1, 2), backupOf([1, 2]))
    const outcomes = [1, 2].map((id) => start(envOf(id, 2)).then(() => 'started', messageOf))
    expect(await Promise.race(outcomes)).toContain('were not restored alike')
  })

  test('only the source position of a schedule log that the backup omits is removed', async () => {
    const state = new MetadataState()
    const brokers = [{ id: 7, host: '127.0.0.1', port: 1, uuid: '' }]
    const settings = { ...DEFAULT_SETTINGS, featureLevel: 7 }
    state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'old', brokers, settings })
    state.apply(2, { kind: 'create-topic', at: 1, topic: 'orders', partitions: 1 })
    state.apply(3, { kind: 'create-schedule-log', createsTopic: false, at: 1, topic: 'orders' })
    const kept = ['99', `scheduled:${state.scheduleLog('orders')!.groupId}`, 'scheduled:finished']
    const sources = [...kept, 'scheduled:99'].map((id) => ({ id, position: 1, token: 'a', baseOffset: 0 }))
    const producers = await encodePartitionState({ ...STATE, sources })
    const partition = () =>
      Promise.resolve({
        start: STATE.nextOffset,
        consumers: undefined,
        producers,
        batches: Readable.from([]),
      })
    const database = new MemoryDatabase()

    await restoreBroker(envOf(1), { id: 'one', at: 1, metadata: state.toJSON(), partition }, database.open)

    const { parts } = database.snapshot().partitions.get(state.topic('orders')!.partitions[0]!.groupId)!
    expect([...parts['source_positions']!.keys()]).toEqual(kept)
  })

  test('a priority span that retention dropped during the backup is restored with its messages', async () => {
    const kept = { from: 4, to: 5 }
    const producers = await encodePartitionState({
      ...STATE,
      logStart: 3,
      nextOffset: 5,
      prioritySpans: [kept],
    })
    const batches = Readable.from([0, 7, 0, 0, 7].map((priority, offset) => batchAt(offset, priority)))
    const partition = { start: 0, consumers: undefined, producers, batches }
    const state = await withDroppedSpans(await restoredState(partition, false), partition, () =>
      Promise.resolve(partition),
    )
    expect(state.prioritySpans).toEqual([{ from: 1, to: 2 }, kept])
  })

  test('a partition that was closed after the metadata was read is restored open', async () => {
    const producers = await encodePartitionState({ ...STATE, isClosed: true })
    const partition = { start: 0, consumers: undefined, producers, batches: Readable.from([]) }
    const states = await Promise.all([true, false].map((isClosing) => restoredState(partition, isClosing)))
    expect(states.map(({ isClosed }) => isClosed)).toEqual([true, false])
  })
})
