import { afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import * as protocol from '@sluice/kafka-protocol'
import { type Api, ErrorCode } from '@sluice/kafka-protocol'
import type { Identity } from '../../../src/workload/transactions/producer.js'
import { cluster, useCluster } from '../fixture.js'
import { ADMIN_KEY, type KeyedClient, Keys } from './keyed-clients.js'
import { logOf } from './transaction-clients.js'

const LIMIT_MS = 30_000
const { NONE, TRANSACTIONAL_ID_AUTHORIZATION_FAILED: DENIED } = ErrorCode
const BILLING = ['publish:events', 'publish:ledger', 'consume:payments']

/** What a request does to the transaction, if it does anything. */
type Effect = 'none' | 'commit' | 'abort'

interface Case {
  /** Sends the request about another key's open transaction, and returns the error code. */
  readonly send: (client: KeyedClient, victim: Identity) => Promise<number>
  /** The codes with which a foreign key may be rejected, besides TRANSACTIONAL_ID_AUTHORIZATION_FAILED. */
  readonly rejections?: readonly number[]
  readonly rotated: readonly [errorCode: number, Effect]
}

const TOPIC_DENIED = [ErrorCode.TOPIC_AUTHORIZATION_FAILED]
const CASES: Readonly<Record<string, readonly Case[]>> = {
  InitProducerId: [
    {
      send: async (client, { transactionalId }) => (await client.init(transactionalId)).errorCode,
      rotated: [NONE, 'abort'],
    },
    {
      send: async (client, victim) => (await client.init(victim.transactionalId, victim)).errorCode,
      rotated: [NONE, 'abort'],
    },
  ],
  AddPartitionsToTxn: [
    {
      send: (client, victim) => client.add(victim, 'events'),
      rejections: TOPIC_DENIED,
      rotated: [DENIED, 'none'],
    },
  ],
  AddOffsetsToTxn: [
    { send: (client, victim) => client.addGroup(victim, 'other'), rotated: [DENIED, 'none'] },
  ],
  Produce: [
    {
      send: (client, victim) => client.produce(victim, 'events', 1),
      rejections: TOPIC_DENIED,
      rotated: [DENIED, 'none'],
    },
  ],
  TxnOffsetCommit: [
    {
      send: (client, victim) => client.commitOffset(victim, 'payments', 99),
      rejections: [...TOPIC_DENIED, ErrorCode.GROUP_AUTHORIZATION_FAILED],
      rotated: [DENIED, 'none'],
    },
  ],
  EndTxn: (['commit', 'abort'] as const).map((outcome) => ({
    send: (client, victim) => client.end(victim, outcome),
    rotated: [NONE, outcome],
  })),
  DescribeTransactions: [
    { send: (client, { transactionalId }) => client.describe(transactionalId), rotated: [NONE, 'none'] },
  ],
  ListTransactions: [
    {
      send: async (client, { transactionalId }) =>
        (await client.list()).includes(transactionalId) ? NONE : DENIED,
      rotated: [NONE, 'none'],
    },
  ],
  DescribeProducers: [
    {
      send: (client) => client.describeProducers('events'),
      rejections: TOPIC_DENIED,
      rotated: [ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'none'],
    },
  ],
}
const REQUESTS = Object.entries(CASES).flatMap(([api, cases]) =>
  cases.map((one, i) => [api, i + 1, one] as const),
)

let keys: Keys
let idCount = 0

function useKeyedCluster(brokers: number): void {
  useCluster({ brokers, env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })
  beforeAll(async () => {
    keys = new Keys(cluster)
    for (const topic of ['events', 'ledger', 'payments', 'news'])
      await keys.http('POST', '/topics', { topic, partitions: 1 })
  })
  afterEach(() => keys.close())
}

const transactions = (): Promise<ResponseOf<'listTransactions'>> => keys.http('GET', '/transactions')

/** Opens a transaction that has its offset and half of its output. */
async function begin(owner: KeyedClient): Promise<Identity> {
  const producer = await owner.init(`billing-${++idCount}`)
  expect([
    producer.errorCode,
    await owner.addGroup(producer),
    await owner.commitOffset(producer, 'payments', 7),
    await owner.add(producer, 'events'),
    await owner.produce(producer, 'events', 0),
  ]).toEqual([NONE, NONE, NONE, NONE, NONE])
  return producer
}

/** Checks the outcome of a transaction. If it is still open, its owner completes and commits it. */
async function expectEffect(owner: KeyedClient, victim: Identity, effect: Effect): Promise<void> {
  const open = (await transactions()).transactions.filter(
    (one) => one.transactional_id === victim.transactionalId,
  )
  const intact = {
    state: 'Ongoing',
    key_id: owner.keyId,
    partitions: ['events.1'],
    groups: [victim.transactionalId],
  }
  expect(open).toMatchObject(effect === 'none' ? [intact] : [])
  const rest =
    effect === 'none' ? [await owner.produce(victim, 'events', 1), await owner.end(victim, 'commit')] : []
  expect(rest.filter((errorCode) => errorCode !== NONE)).toEqual([])
  expect(await owner.offset(victim, 'payments')).toBe(effect === 'abort' ? -1 : 7)
}

test('every transactional API has a case', () => {
  const transactional = Object.values<unknown>(protocol)
    .filter((value): value is Api => typeof value === 'object' && value !== null && 'codecOf' in value)
    .filter(({ name, request }) =>
      [name, ...Object.keys(request)].some((word) => /txn|transaction|producer/i.test(word)),
    )
  expect(transactional.map(({ name }) => name).sort()).toEqual(Object.keys(CASES).sort())
})

describe('one broker', () => {
  useKeyedCluster(1)

  describe.each([
    { isRequired: false, transact: [] },
    { isRequired: false, transact: ['transact:billing-*'] },
    { isRequired: true, transact: ['transact:billing-*'] },
  ])('with the scopes $transact, which are required: $isRequired', ({ isRequired, transact }) => {
    const scopes = [...BILLING, ...transact]
    // Each of these lacks one thing that the owner has.
    const foreign = [
      ['publish:news', ...transact],
      ...scopes.map((lacking) => scopes.filter((scope) => scope !== lacking)),
      [...BILLING, 'transact:shipping-*'],
    ]
    beforeAll(() => keys.http('PATCH', '/settings', { require_transact_scope: isRequired }))

    test.each(REQUESTS)('%s %i of a foreign or a revoked key changes nothing', async (_api, _number, one) => {
      const owner = await keys.login(scopes)
      const victim = await begin(owner)
      for (const theirs of foreign)
        expect([DENIED, ...(one.rejections ?? [])]).toContain(
          await one.send(await keys.login(theirs), victim),
        )
      const revoked = await keys.login(scopes)
      await keys.revoke(revoked)
      await expect(one.send(revoked, victim)).rejects.toThrow('closed')
      await expectEffect(owner, victim, 'none')
    })

    test.each(REQUESTS)(
      '%s %i of a rotated key can end the transaction, but not extend it',
      async (_api, _number, one) => {
        const owner = await keys.login(scopes)
        const victim = await begin(owner)
        expect(await one.send(await keys.login(scopes), victim)).toBe(one.rotated[0])
        await expectEffect(owner, victim, one.rotated[1])
      },
    )

    test.each(REQUESTS)("%s %i cannot save a revoked key's transaction", async (_api, _number, one) => {
      const [owner, successor] = [await keys.login(scopes), await keys.login(scopes)]
      const victim = await begin(owner)
      await keys.revoke(owner)
      await one.send(successor, victim)
      expect(await successor.end(victim, 'commit')).not.toBe(NONE)
      expect((await successor.init(victim.transactionalId)).errorCode).toBe(NONE)
      await expectEffect(successor, victim, 'abort')
    })

    test('a rotated key takes over every idle id, and a key for the same output takes none', async () => {
      const [owner, rotated] = [await keys.login(scopes), await keys.login(scopes)]
      const other = await keys.login(['publish:events'])
      const written = await begin(owner)
      const offsetsOnly = await owner.init(`billing-${++idCount}`)
      await owner.addGroup(offsetsOnly)
      const ids = [written, offsetsOnly, await owner.init(`billing-${++idCount}`)]
      expect([await owner.end(written, 'commit'), await owner.end(offsetsOnly, 'commit')]).toEqual([
        NONE,
        NONE,
      ])
      for (const { transactionalId } of ids) {
        const codes = []
        for (const client of [other, rotated, other, owner])
          codes.push((await client.init(transactionalId)).errorCode)
        expect(codes).toEqual([DENIED, NONE, DENIED, NONE])
      }
    })
  })

  describe("another key's producer id", () => {
    const OWN = ['publish:shared-*', 'consume:payments']
    const FOREIGN = ['publish:shared-*', 'consume:shared-*']
    const stored = (baseOffset: number) => ({ errorCode: NONE, baseOffset })
    let topic: string
    beforeAll(() => keys.http('PATCH', '/settings', { require_transact_scope: false }))
    beforeEach(async () => {
      topic = `shared-${++idCount}`
      await keys.http('POST', '/topics', { topic, partitions: 1 })
    })

    describe.each([0, 9])('with epoch %i', (producerEpoch) => {
      test.each([{ scopes: FOREIGN }, { scopes: OWN }])(
        'of a key with $scopes does not disturb a transaction in a partition that it adds later',
        async ({ scopes }) => {
          const [owner, other] = [await keys.login(OWN), await keys.login(scopes)]
          const victim = await owner.init(topic)
          await other.produceOutside({ ...victim, producerEpoch }, topic, 0)
          await other.produceOutside(victim, topic, -1, { isCorrupt: true })
          expect([
            await owner.add(victim, topic),
            await owner.produce(victim, topic, 0),
            await owner.end(victim, 'commit'),
          ]).toEqual([NONE, NONE, NONE])
          expect(await keys.http('GET', `/topics/${topic}/messages?partition=1&offset=0`)).toMatchObject({
            messages: [{ message: 'same' }, { message: owner.keyId }],
          })
        },
      )

      test("neither hides nor fences an idempotent producer's batches, which a rotated key can retry", async () => {
        const [owner, other] = [await keys.login(OWN), await keys.login(FOREIGN)]
        const victim = { producerId: 7n, producerEpoch: 0 }
        await other.produceOutside({ ...victim, producerEpoch }, topic, 0)
        await other.produceOutside(victim, topic, -1, { isCorrupt: true })
        expect(await owner.produceOutside(victim, topic, 0)).toMatchObject(stored(1))
        await other.produceOutside({ ...victim, producerEpoch }, topic, 1)
        expect(await owner.produceOutside(victim, topic, 1)).toMatchObject(stored(3))
        const rotated = await keys.login(OWN.toReversed())
        await keys.revoke(owner)
        expect(await rotated.produceOutside(victim, topic, 1)).toMatchObject(stored(3))
        expect(await rotated.produceOutside(victim, topic, 2)).toMatchObject(stored(4))
      })
    })

    test('from DescribeProducers fences neither a write manager nor a key with equal scopes', async () => {
      const [owner, other] = [await keys.login(FOREIGN), await keys.login(FOREIGN)]
      const victim = { producerId: 7n, producerEpoch: 0 }
      const { producer_id } = await keys.http<{ producer_id: string }>('POST', '/producer/register', {
        topic,
      })
      const publish = () => keys.http('POST', '/producer/produce', { producer_id, topic, message: 'm' })
      await publish()
      await owner.produceOutside(victim, topic, 0)
      for (const producerId of await other.producerIds(topic))
        await other.produceOutside({ producerId, producerEpoch: 9 }, topic, 0)
      expect(await owner.produceOutside(victim, topic, 1)).toMatchObject(stored(4))
      expect(await publish()).toMatchObject({ offset: 5 })
    })

    test('leaves its owner one sequence inside and outside transactions', async () => {
      const owner = await keys.login(OWN)
      const producer = await owner.init(topic)
      for (const sequence of [0, 2]) {
        expect(await owner.produceOutside(producer, topic, sequence)).toMatchObject(stored(sequence))
        await owner.add(producer, topic)
        expect(await owner.produce(producer, topic, sequence + 1)).toBe(NONE)
        expect((await owner.produceOutside(producer, topic, sequence + 2)).errorCode).not.toBe(NONE)
        await owner.end(producer, 'commit')
      }
    })
  })

  describe('while the scope is optional', () => {
    beforeAll(() => keys.http('PATCH', '/settings', { require_transact_scope: false }))

    test.each(['revocation', 'scope'])(
      'a job gets its id back from an unrelated key by a %s',
      async (remedy) => {
        const squatter = await keys.login(['publish:news'])
        const held = await squatter.init(`job-${remedy}`)
        expect([await squatter.add(held, 'news'), await squatter.end(held, 'commit')]).toEqual([NONE, NONE])
        const plain = await keys.login(['publish:events'])
        expect((await plain.init(held.transactionalId)).errorCode).toBe(DENIED)
        if (remedy === 'revocation') await keys.revoke(squatter)
        const job = remedy === 'scope' ? await keys.login(['publish:events', 'transact:job-*']) : plain
        expect((await job.init(held.transactionalId)).errorCode).toBe(NONE)
        expect((await (await keys.login(['publish:news'])).init(held.transactionalId)).errorCode).toBe(DENIED)
      },
    )

    test('a key cannot delete a group with pending offsets in a topic that it may not consume', async () => {
      const owner = await keys.login([...BILLING, 'consume:news'])
      const producer = await owner.init('shared')
      await owner.addGroup(producer)
      expect([await owner.commitOffset(producer, 'news', 1), await owner.end(producer, 'commit')]).toEqual([
        NONE,
        NONE,
      ])
      await owner.addGroup(producer)
      await owner.commitOffset(producer, 'payments', 7)
      expect(await (await keys.login(['consume:news'])).deleteGroup('shared')).toBe(
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
      )
      await owner.end(producer, 'commit')
      expect(await owner.offset(producer, 'payments')).toBe(7)
    })

    test("an expired key's transaction stops holding up its partition", async () => {
      const owner = await keys.login(BILLING, { expires_at: Date.now() + 2000 })
      await begin(owner)
      expect((await transactions()).held_partitions).toMatchObject([{ key_id: owner.keyId }])
      await eventually(
        async () => expect(await transactions()).toMatchObject({ transactions: [], held_partitions: [] }),
        LIMIT_MS,
      )
    })

    test('requiring the scope stops a publish key, and a key with the scope commits its transaction', async () => {
      const owner = await keys.login(BILLING)
      const open = await begin(owner)
      await keys.http('PATCH', '/settings', { require_transact_scope: true })
      expect([
        (await owner.init('another')).errorCode,
        await owner.add(open, 'ledger'),
        await owner.addGroup(open),
        await owner.produce(open, 'events', 1),
        await owner.commitOffset(open, 'payments', 8),
        await owner.end(open, 'commit'),
        await owner.describe('missing'),
      ]).toEqual(Array.from({ length: 7 }, () => DENIED))
      expect(await (await keys.login([...BILLING, 'transact:billing-*'])).end(open, 'commit')).toBe(NONE)
      await expectEffect(owner, open, 'commit')
    })
  })
})

describe('three brokers', () => {
  useKeyedCluster(3)

  test("a new coordinator aborts a revoked key's transaction, and no other", async () => {
    const ids = Array.from({ length: 50 }, (_, i) => `job-${i}`).filter((id) => logOf(id) === logOf('job-0'))
    const owners: KeyedClient[] = []
    for (const id of ids.slice(0, 2)) {
      const owner = await keys.login(BILLING, {}, id)
      expect(await owner.add(await owner.init(id), 'events')).toBe(NONE)
      owners.push(owner)
    }
    await cluster.whileDown({ name: `broker-${owners[0]!.brokerId}` }, async () => {
      await keys.revoke(owners[0]!)
      await eventually(async () => {
        const { transactions: open, incomplete } = await transactions()
        expect([open, incomplete]).toMatchObject([
          [{ key_id: owners[1]!.keyId, state: 'Ongoing' }],
          undefined,
        ])
      }, LIMIT_MS)
    })
  })
})
