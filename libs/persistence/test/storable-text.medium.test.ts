import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '@sluice/metadata'
import { CRASH_SAFETY_SETTINGS, type Database, migrate, openDatabase } from '@sluice/persistence'
import * as fc from 'fast-check'
import { sql } from 'kysely'
import { delta } from './delta.js'
import { MetadataStore } from '../src/metadata/metadata-store.js'
import { PartitionStore } from '../src/partition-state/partition-store.js'
import { baseUrl, onServer, urlOf } from '../src/testing/test-database.js'

const TEXT = fc.string({
  unit: fc.constantFrom('a', '\0', '\ud800', '\udc00', '😀', 'é', '€', '\\', 'u0000', '"', '\x01'),
  minLength: 1,
})
const RUNS = { seed: 26, numRuns: 40 }

const deliveriesWith = (error: string) => [
  { requestId: 'ab'.repeat(16), from: 0, to: 1, lease: { until: 5, deliveries: 1, deliveredAt: [1], error } },
  { requestId: 'cd'.repeat(16), from: 1, to: 2 },
]

describe.each(['UTF8', 'LATIN1', 'SQL_ASCII'])('in a database with the encoding %s', (encoding) => {
  const name = `text_${process.pid}_${encoding.toLowerCase()}`
  let db: Database
  let groupId = 1

  beforeAll(async () => {
    await onServer(baseUrl(), (client) =>
      client.query(`CREATE DATABASE ${name} TEMPLATE template0 ENCODING '${encoding}' LOCALE 'C'`),
    )
    db = await openDatabase({
      url: urlOf(baseUrl(), name),
      poolMax: 1,
      applicationName: 'test',
      mayBeOff: CRASH_SAFETY_SETTINGS,
    })
    await migrate(db)
  })

  afterAll(async () => {
    await db.destroy()
    await onServer(baseUrl(), (client) => client.query(`DROP DATABASE ${name} WITH (FORCE)`))
  })

  const flushError = (error: string): Promise<void> =>
    new PartitionStore(db, systemClock).flush([
      delta({ groupId: ++groupId, cursors: [{ consumerId: 1, cursor: 2, grants: deliveriesWith(error) }] }),
    ])
  const loadDeliveries = async () =>
    (await new PartitionStore(db, systemClock).load(groupId))!.cursors[0]!.grants

  test("a handler's error is loaded exactly as it was flushed", async () => {
    await fc.assert(
      fc.property(TEXT, async (error) => {
        await flushError(error)
        expect(await loadDeliveries()).toEqual(deliveriesWith(error))
      }),
      RUNS,
    )
  })

  test('an error that an earlier version has replaced since is loaded in place of the original', async () => {
    await flushError('a\0b')
    await sql`UPDATE consumer_cursors SET grants = jsonb_set(grants, '{0,lease,error}', '"newer"')`.execute(
      db,
    )
    expect(await loadDeliveries()).toEqual(deliveriesWith('newer'))
  })

  test('the audit trail accepts any caller name, and the snapshot keeps it exactly', async () => {
    const state = new MetadataState()
    const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
    let index = 1
    state.apply(
      index,
      parseMetadataCommand({
        kind: 'bootstrap',
        at: 1,
        clusterId: 'c',
        settings: { ...DEFAULT_SETTINGS, replicationFactor: 1 },
        brokers,
      }),
    )
    await fc.assert(
      fc.property(TEXT, async (by) => {
        const command = parseMetadataCommand({
          kind: 'create-topic',
          at: 1,
          topic: `t${++index}`,
          partitions: 1,
          by,
        })
        const { changes } = state.apply(index, command)
        expect(changes.auditEvents).toContainEqual(expect.objectContaining({ by }))
        await new MetadataStore(db, () => undefined).flush({
          appliedIndex: index,
          appliedTerm: 1,
          snapshot: state.toJSON(),
          changes,
        })
        expect((await new MetadataStore(db, () => undefined).load())!.state.toJSON()).toEqual(
          JSON.parse(JSON.stringify(state)),
        )
      }),
      RUNS,
    )
  })
})
