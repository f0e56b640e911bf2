import { expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { MetadataState } from '@sluice/metadata'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { EntryKind } from '@sluice/raft'
import { pino } from 'pino'
import { MetadataFlusher } from '../../src/metadata/metadata-flusher.js'
import { MetadataReplica } from '../../src/metadata/metadata-replica.js'

const LIMITS = { partitions: 1, groups: 1, registrations: 1, accessKeys: 1 }

test('a database that is emptied before the first flush after a restart gets all metadata again', async () => {
  const stored = { appliedIndex: 31, appliedTerm: 1, state: new MetadataState() }
  const replica = new MetadataReplica(stored, () => Promise.resolve(), LIMITS)
  const emptied = new MemoryDatabase().stores().metadata
  const flushes: string[] = []
  const flusher = new MetadataFlusher({
    replica,
    store: {
      flush: async (delta) => {
        const isWritten = await emptied.flush(delta)
        flushes.push(delta.whole === true ? 'everything' : 'changes')
        return isWritten
      },
    },
    clock: systemClock,
    logger: pino({ level: 'silent' }),
  })

  replica.apply([{ index: 32, term: 1, kind: EntryKind.NOOP, data: new Uint8Array() }])
  flusher.requestSnapshot()
  await until(() => flushes.length > 0, 10_000)
  await flusher.stop()

  expect(flushes).toEqual(['everything'])
})

test('a rewrite that is requested during another ends only with a commit of its own', async () => {
  const stored = { appliedIndex: 31, appliedTerm: 1, state: new MetadataState() }
  const commits: PromiseWithResolvers<boolean>[] = []
  const flusher = new MetadataFlusher({
    replica: new MetadataReplica(stored, () => Promise.resolve(), LIMITS),
    store: {
      flush({ whole }) {
        expect(whole).toBe(true)
        commits.push(Promise.withResolvers())
        return commits.at(-1)!.promise
      },
    },
    clock: systemClock,
    logger: pino({ level: 'silent' }),
  })
  const ended: string[] = []

  void flusher.rewrite().then(() => ended.push('first'))
  await until(() => commits.length === 1, 10_000)
  const second = flusher.rewrite().then(() => ended.push('second'))
  expect(ended).toEqual([])
  commits[0]!.resolve(true)
  await until(() => commits.length === 2, 10_000)
  expect([ended, flusher.writtenIndex]).toEqual([['first'], 0])
  commits[1]!.resolve(true)
  await second
  await flusher.stop()

  expect(flusher.writtenIndex).toBe(31)
})
