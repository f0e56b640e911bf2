import { describe, expect, test } from '@jest/globals'
import type { AuditEvent } from '../src/commands/remote/audit-trail.js'
import type { BrokerView } from '../src/commands/remote/broker-view.js'
import type { HealthCheck } from '../src/commands/remote/health-checks.js'
import {
  type ConsumerRecord,
  leaseAt,
  type PartitionRecord,
} from '../src/commands/remote/why/delivery-records.js'
import { explainBroker } from '../src/commands/remote/why/explain-broker.js'
import { explainClient } from '../src/commands/remote/why/explain-client.js'
import { explainMessage } from '../src/commands/remote/why/explain-message.js'
import { explainPartition } from '../src/commands/remote/why/explain-partition.js'
import { parseSubject } from '../src/commands/remote/why/subject.js'

const T0 = Date.parse('2026-02-28T09:30:00Z')
const MINUTE_MS = 60_000

test.each([
  ['broker/2', { kind: 'broker', id: 2 }],
  ['consumer/7', { kind: 'consumer', id: 7 }],
  ['orders.1', { kind: 'partition', topic: 'orders', number: 1 }],
  ['partition/orders.dead.12', { kind: 'partition', topic: 'orders.dead', number: 12 }],
  ['orders.1/0', { kind: 'message', topic: 'orders', number: 1, offset: 0 }],
])('%s is parsed', (text, subject) => {
  expect(parseSubject(text)).toEqual(subject)
})

test.each(['', 'orders', 'broker/0', 'broker/x', 'orders.1/-1', 'orders.0', 'a/b/c'])(
  '%j is rejected',
  (text) => {
    expect(() => parseSubject(text)).toThrow('It must be broker/2')
  },
)

describe('a message', () => {
  const consumer: ConsumerRecord = {
    consumer: 3,
    group: 'billing',
    ack: 'each',
    paused: false,
    cursor: 10,
    open: [],
    terms: { leaseMs: 30_000, deliveriesMax: 5, deadLetterTopic: 'orders.dead' },
  }
  const explanationOf = (more: Partial<ConsumerRecord>, offset = 4): string => {
    const record: PartitionRecord = { logStart: 2, end: 12, consumers: [{ ...consumer, ...more }] }
    return explainMessage({ partition: 'orders.1', offset }, record, T0).answer.join(' ')
  }
  const open = (lease: object): Partial<ConsumerRecord> => ({
    open: [
      {
        from: 4,
        to: 6,
        lease: { until: T0 - 1, deliveries: 2, deliveredAt: [T0 - 90_000, T0 - 31_000], ...lease },
      },
    ],
  })

  test('that was not acknowledged in time was redelivered because its lease expired', () => {
    expect(explanationOf(open({}))).toBe(
      'Consumer 3 (group billing) received the message 2 times of at most 5, at 2026-02-28T09:28:30.000Z, 2026-02-28T09:29:29.000Z. ' +
        'The lease expired: a worker neither acknowledged nor nacked the message within 30 s (lease_ms). The message is ready for redelivery to the next consume request.',
    )
  })

  test("that was nacked was redelivered because of the worker's error", () => {
    expect(explanationOf(open({ error: 'no stock', until: T0 + MINUTE_MS }))).toMatch(
      /nacked the message: no stock The message is not redelivered before 2026-02-28T09:31:00.000Z/,
    )
  })

  test('is in the dead-letter topic after its last delivery', () => {
    expect(explanationOf(open({ deliveries: 5 }))).toContain('moves to the dead-letter topic orders.dead')
  })

  test.each([
    ['its own lower limit', { deliveriesMax: 2 }, /of at most 2,.*moves to the dead-letter/],
    ['its own higher limit', { deliveries: 5, deliveriesMax: 9 }, /of at most 9,.*ready for redelivery/],
    ['a priority', { priority: -3 }, /It has the priority -3/],
    ['a stall left', { stallsMax: 1, deliveriesMax: 2 }, /ready for redelivery.*stalled 1 time,/],
    [
      'no stall left',
      { stallsMax: 1, stalls: 1 },
      /moves to the dead-letter.*stalled 2 times, and max_stalls allows 1/,
    ],
    [
      'a stall left after its last nack',
      { state: 'backing-off', stallsMax: 1, deliveriesMax: 2 },
      /orders.dead.$/,
    ],
  ] as const)('with %s is explained accordingly', (_name, fields, expected) => {
    const expired = { state: 'leased', to: 6, until: T0 - 1, deliveries: 2, deliveredAt: [] } as const
    expect(explanationOf(open(leaseAt({ ...expired, ...fields }, 4)))).toMatch(expected)
  })

  test('in a priority list waits for more urgent jobs, and not for a key', () => {
    const lease = leaseAt({ state: 'blocked', offsets: [2, 4], priorities: [7, 0] }, 4)
    expect(explanationOf(open(lease))).toContain('the priority 0, and follows the jobs with a higher one')
  })

  test('that waits for its key was not delivered', () => {
    expect(explanationOf(open({ deliveries: 0, deliveredAt: [], until: 0 }))).toContain(
      'earlier messages with the same key',
    )
  })

  test.each<[string, Partial<ConsumerRecord>, number]>([
    ['has finished with the message', {}, 4],
    ['has not received the message yet', {}, 10],
    ['the message is not redelivered', { ack: 'auto' }, 4],
    ['it is redelivered until it is acknowledged', { ack: 'manual', cursor: 3 }, 4],
    [
      'the response that contained it did not reach the client',
      { ack: 'auto', open: [{ from: 4, to: 5 }] },
      4,
    ],
    ['is paused', { paused: true }, 4],
    ['has no message at offset 12 yet', {}, 12],
    ['has been deleted', {}, 1],
  ])('%s', (sentence, more, offset) => {
    expect(explanationOf(more, offset)).toContain(sentence)
  })

  test('whose databases are not accessible gets advice on where to run the command', () => {
    const { unknown } = explainMessage({ partition: 'orders.1', offset: 4 }, undefined, T0)
    expect(unknown.join(' ')).toContain(
      "run this command on the machine that has the cluster's data directory",
    )
  })
})

const event = (
  id: number,
  kind: string,
  subject: string,
  reason: string,
  by: string | null = null,
): AuditEvent => ({
  id,
  kind,
  subject,
  reason,
  by,
  time: new Date(T0 + id * MINUTE_MS).toISOString(),
})
const check: HealthCheck = {
  type: 'consumer',
  id: 7,
  status: 'dead',
  reason: 'silent for 60012 ms',
  since: '2026-02-28T09:31:00.000Z',
  last_seen_at: '2026-02-28T09:30:00.000Z',
}

test('a partition move is attributed to the plan that was running', () => {
  const moved = event(5, 'replicas-moved', 'partition/orders.1', 'replicas are 1, 2, 4')
  const plans = [
    event(1, 'plan-started', 'plan/1', 'asked-for: 2 moves, 3 at once'),
    event(3, 'plan-started', 'plan/2', 'broker-added (broker 4): 5 moves, 3 at once', 'request abc'),
    event(9, 'plan-started', 'plan/3', 'broker-dead (broker 1): 5 moves, 3 at once', 'broker 1'),
  ]
  expect(explainPartition('orders.1', [moved], plans)).toMatchObject({
    answer: [
      'Its replicas finished moving at 2026-02-28T09:35:00.000Z: replicas are 1, 2, 4.',
      'The move is part of plan 2: broker 4 was added (request abc).',
    ],
    events: [{ id: 3 }, { id: 5 }],
  })
  const latest = explainPartition('orders.1', [{ ...moved, id: 10 }], plans).answer[1]
  expect(latest).toBe('The move is part of plan 3: broker 1 stayed dead.')
  expect(explainPartition('orders.1', [], plans).answer).toEqual([
    expect.stringContaining('no record of a move') as unknown,
  ])
})

test('a broker is dead, unreachable, recovered or removed', () => {
  const view = { broker_id: 7, status: 'alive', version: '0.3.0', state: 'active' } as BrokerView
  const facts = { id: 7, view, check: { ...check, type: 'broker' as const }, events: [], lastErrors: [] }
  const explanationOf = (more: Partial<Parameters<typeof explainBroker>[0]>): string =>
    explainBroker({ ...facts, deadAfterMs: 300_000, ...more }).answer.join(' ')
  const death = event(1, 'broker-dead', 'broker/7', 'silent for 300012 ms')
  expect(explanationOf({ view: { ...view, status: 'dead' } })).toContain(
    'Broker 7 was marked dead at 2026-02-28T09:31:00.000Z: silent for 60012 ms.',
  )
  expect(explanationOf({ view: { ...view, version: null } })).toContain(
    'is marked dead after 5 min without contact',
  )
  expect(explanationOf({ events: [death, event(4, 'broker-alive', 'broker/7', 'active again')] })).toBe(
    'Broker 7 is alive. It was marked dead from 2026-02-28T09:31:00.000Z to 2026-02-28T09:34:00.000Z: silent for 300012 ms.',
  )
  const removal = event(6, 'broker-removed', 'broker/7', 'asked for', 'request abc')
  expect(explanationOf({ view: undefined, events: [removal] })).toContain(
    'left the cluster at 2026-02-28T09:36:00.000Z: asked for (request abc)',
  )
  expect(explanationOf({ lastErrors: ['the disk is full'] })).toContain(
    'The last errors in its log:   the disk is full',
  )
  expect(() => explanationOf({ view: undefined })).toThrow('the cluster has no broker 7')
})

test('an inactive consumer is dead, and an unknown one is rejected', () => {
  const facts = { kind: 'consumer', id: 7, events: [], deadAfterMs: MINUTE_MS } as const
  expect(explainClient({ ...facts, check }).answer.join(' ')).toMatch(
    /^Consumer 7 was marked dead at .*: silent for 60012 ms\. .* dead after 60 s without a request/,
  )
  expect(() => explainClient({ ...facts, check: undefined })).toThrow('no consumer 7 is registered')
})
