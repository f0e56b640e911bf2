import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { Sluice } from '../src/index.js'

type Method = (...given: unknown[]) => unknown

let sluice: Sluice
let statements: string[]
/** The key function runs before any request, and fails it. */
let requestCount: number

/** The transaction's start, and SQLSTATE 00000 in hex. It lacks the field that confirms the function `outbox_try`. */
const SUCCESS = '1,3030303030'
/** Such a database needs one statement each to announce the write, to make it, and to read the outcome. */
const STATEMENTS_PER_CALL = 3

const query = (statement: string) => {
  statements.push(statement)
  return Promise.resolve({ rows: [{ result: `:${SUCCESS}` }] })
}
const transaction = { query }
const pool = { query, totalCount: 0 }
const schema = {
  '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) },
} as const
const handler = () => undefined

const open = () =>
  new Sluice('http://127.0.0.1:1', {
    timeoutMs: 1,
    key: () => {
      requestCount++
      throw new Error('no key')
    },
  })

beforeEach(() => {
  sluice = open()
  statements = []
  requestCount = 0
})
afterEach(() => sluice.close())

const TOPIC_ARGUMENTS: Record<string, unknown[]> = {
  publish: ['value'],
  publishAll: [[{ value: 'value' }]],
  cancel: ['id'],
  schedule: ['id', { cron: '@daily' }, 'value'],
  work: [{}, handler],
  workBatch: [{}, handler],
}
const CLIENT_ARGUMENTS: Record<string, unknown[]> = {
  outbox: [pool],
  topic: ['orders', schema],
  unschedule: ['orders', 'id'],
  request: ['DELETE', '/topics/orders'],
}
const JOINING = ['publish', 'publishAll', 'cancel']

function methodsOf(target: object): string[] {
  const owner = target.constructor === Object ? target : (Object.getPrototypeOf(target) as object)
  return Object.getOwnPropertyNames(owner).filter(
    (name) => name !== 'constructor' && typeof Reflect.get(target, name) === 'function',
  )
}

describe.each<[string, (client: Sluice) => object, (method: string) => unknown[]]>([
  [
    'Sluice',
    (client) => client,
    (name) => CLIENT_ARGUMENTS[name] ?? ['orders', ...(TOPIC_ARGUMENTS[name] ?? [])],
  ],
  ['a typed topic', (client) => client.topic('orders', schema), (name) => TOPIC_ARGUMENTS[name] ?? []],
  ['a relay', (client) => client.outbox(pool), () => []],
])('%s', (_name, targetOf, argumentsOf) => {
  test.each(methodsOf(targetOf(open())))(
    '%s joins a transaction or throws, wherever it is passed',
    async (name) => {
      const target = targetOf(sluice) as Record<string, Method>
      const call = async (...given: unknown[]) => await target[name]!(...given)
      const valid = argumentsOf(name)
      const joins = JOINING.includes(name)
      const misplaced = [
        [...valid, transaction],
        [...valid, {}, { transaction }],
        [...valid, {}, { transaction: 'of an unknown library' }],
        ...valid.flatMap((given, index) => (given === pool ? [] : [valid.with(index, { transaction })])),
        ...(joins
          ? [{ db: transaction }, { transaction: undefined }, { transaction: null }]
          : [{ transaction }]
        ).map((options) => [...valid, options]),
      ]
      for (const given of misplaced)
        await expect(call(...given)).rejects.toThrow(/a transaction|^transaction must/)
      expect(statements).toEqual([])
      if (joins) await call(...valid, { transaction })
      expect([statements.length, requestCount]).toEqual([joins ? STATEMENTS_PER_CALL : 0, 0])
    },
  )
})

test('the constructor and a single message of publishAll reject a transaction', async () => {
  expect(() => new Sluice('http://127.0.0.1:1', { transaction } as object)).toThrow(
    'cannot use a transaction',
  )
  await expect(sluice.publishAll('orders', [{ value: 1, tx: transaction } as never])).rejects.toThrow(
    'cannot use a transaction',
  )
})

test('a value may have an ordinary field named transaction', async () => {
  for (const payment of [7, { id: 7 }, { query, toJSON: () => 7 }])
    await sluice.publish('orders', { transaction: payment }, { transaction })
  expect(statements).toHaveLength(3 * STATEMENTS_PER_CALL)
})

test('invalid names for an outbox and its topics are rejected', () => {
  expect(() => new Sluice('http://127.0.0.1:1', { outbox: 'a/b' })).toThrow('outbox must be')
  expect(() => sluice.outbox(pool, { outbox: 'a' } as object)).toThrow('new Sluice()')
  for (const topics of [[], 'orders', ['orders.*'], ['other/orders']])
    expect(() => sluice.outbox(pool, { topics } as object)).toThrow('topics must be')
})
