import { describe, expect, test } from '@jest/globals'
import { checkConsumers } from '../../src/checks/consumers.js'
import { checkCopies } from '../../src/checks/copies.js'
import { checkEmptiness } from '../../src/checks/emptiness.js'
import { withoutUnconfirmed } from '../../src/checks/unconfirmed-responses.js'
import { checkEverything } from '../../src/checks/everything.js'
import { checkLeases } from '../../src/checks/leases.js'
import { checkLosses } from '../../src/checks/losses.js'
import { checkMetadata } from '../../src/checks/metadata.js'
import { checkOrder } from '../../src/checks/order.js'
import { checkReplicas } from '../../src/checks/replicas.js'
import { checkRetention } from '../../src/checks/retention.js'
import type { LeasedHistory, Violation } from '../../src/workload/history.js'
import {
  acknowledged,
  consumer,
  contents,
  delivered,
  leased,
  registration,
  sent,
  stored,
  trimmed,
} from './messages.js'

const THREE = [sent(0), sent(1), sent(2)]
const STORED = stored('a#0', 'a#1', 'a#2')

const checks = (violations: readonly Violation[]): readonly string[] => violations.map(({ check }) => check)

test('a correct run has no violation', () => {
  const violations = checkEverything(
    {
      sent: THREE,
      consumers: [
        consumer('auto', [delivered(0), delivered(1), delivered(2)]),
        consumer('manual', [
          delivered(0),
          delivered(1),
          delivered(0),
          acknowledged(0),
          delivered(1),
          delivered(2),
          acknowledged(2),
        ]),
      ],
      leased: [],
      registrations: [registration(1)],
      wrongResponses: [],
      kept: new Map(),
    },
    contents(STORED),
    3,
  )
  expect(violations).toEqual([])
})

test('a valid request that is permanently rejected is a violation', () => {
  const wrongResponses = [{ call: 'produce of a#0', status: 500, body: '{}', atMs: 1 }]
  const history = {
    sent: THREE,
    consumers: [],
    leased: [],
    registrations: [],
    wrongResponses,
    kept: new Map(),
  }
  expect(checks(checkEverything(history, contents(STORED), 3))).toEqual(['wrong-answer'])
})

describe('losses', () => {
  test('a lost prefix, middle and suffix are told apart', () => {
    const messages = [0, 1, 2, 3, 4].map((number) => sent(number))
    const left = [
      { offset: 1, value: 'a#1' },
      { offset: 3, value: 'a#3' },
    ]
    const [first] = checkLosses(messages, contents(left))
    expect(first).toMatchObject({ check: 'lost' })
    expect(first!.detail).toContain('3 of 5 acknowledged messages are missing (prefix 1, middle 1, suffix 1)')
  })

  test('one replica that lacks a message is enough', () => {
    const [whole] = contents(STORED).replicas
    const short = { brokerId: 3, partitions: new Map([['t.1', stored('a#0', 'a#1')]]), starts: new Map() }
    const violations = checkLosses(THREE, contents(STORED, { replicas: [whole!, short] }))
    expect(violations).toHaveLength(1)
    expect(violations[0]!.detail).toContain('t.1 on broker 3: 1 of 3')
  })

  test('another message in its place is a loss', () => {
    expect(checks(checkLosses(THREE, contents(stored('a#0', 'b#9', 'a#2'))))).toContain('lost')
  })

  test('a partition that no broker holds', () => {
    const [violation] = checkLosses(THREE, contents([], { replicas: [] }))
    expect(violation!.detail).toContain('no broker holds t.1')
  })

  test('what was never acknowledged may be missing', () => {
    expect(checkLosses([...THREE, sent(3, { acknowledged: undefined })], contents(STORED))).toEqual([])
  })
})

describe('copies', () => {
  test('a message that was never sent is invented', () => {
    expect(checks(checkCopies(THREE, contents(stored('a#0', 'a#1', 'a#2', 'x#1'))))).toContain('invented')
  })

  test('so is one that was sent to another topic', () => {
    expect(checks(checkCopies([sent(0, { topic: 'u' })], contents(stored('a#0'))))).toContain('invented')
  })

  test('an acknowledged message that is stored twice is a duplicate', () => {
    expect(checks(checkCopies(THREE, contents(stored('a#0', 'a#1', 'a#2', 'a#1'))))).toContain('duplicate')
  })

  test('an attempt with an unknown outcome does not excuse a duplicate', () => {
    const messages = [sent(0, { unknownAttempts: 1 })]
    expect(checks(checkCopies(messages, contents(stored('a#0', 'a#0'))))).toContain('duplicate')
    const open = [sent(0, { acknowledged: undefined, unknownAttempts: 1 })]
    expect(checkCopies(open, contents(stored('a#0')))).toEqual([])
  })

  test('a rejected message must not be stored', () => {
    const messages = [sent(0, { acknowledged: undefined, rejectedAttempts: 1 })]
    expect(checks(checkCopies(messages, contents(stored('a#0'))))).toContain('wrong-refusal')
  })
})

describe('replicas', () => {
  test('a gap between offsets', () => {
    const gap = [
      { offset: 0, value: 'a#0' },
      { offset: 2, value: 'a#2' },
    ]
    expect(checks(checkReplicas(contents(gap), 3))).toContain('offsets')
  })

  test('a repeated offset', () => {
    const twice = [
      { offset: 0, value: 'a#0' },
      { offset: 0, value: 'a#1' },
    ]
    expect(checks(checkReplicas(contents(twice), 3))).toContain('offsets')
  })

  test('replicas that hold different messages', () => {
    const [one, two] = contents(STORED).replicas
    const other = {
      brokerId: 3,
      partitions: new Map([['t.1', stored('a#0', 'b#1', 'a#2')]]),
      starts: new Map(),
    }
    const [violation] = checkReplicas(contents(STORED, { replicas: [one!, two!, other] }), 3)
    expect(violation).toMatchObject({ check: 'replicas-differ' })
    expect(violation!.detail).toContain('broker 1 and broker 3 differ from position 1 on')
  })

  test('a missing replica', () => {
    const { replicas } = contents(STORED)
    expect(checks(checkReplicas(contents(STORED, { replicas: replicas.slice(1) }), 3))).toEqual([
      'replica-count',
    ])
  })
})

describe('order', () => {
  const at = (offset: number, atMs: number) => ({ acknowledged: { partition: 't.1', offset, atMs } })

  test("a lane's messages out of order", () => {
    expect(checks(checkOrder([sent(0, at(1, 5)), sent(1, at(0, 15))]))).toContain('producer-order')
  })

  test('two messages at one offset', () => {
    expect(checks(checkOrder([sent(0), sent(0, { lane: 'b' })]))).toContain('same-place')
  })

  test('a message stored after one that was sent after its acknowledgement, in any lane', () => {
    const early = sent(0, at(1, 5))
    const late = sent(0, { lane: 'b', sentMs: 6, ...at(0, 9) })
    expect(checks(checkOrder([early, late]))).toEqual(['real-time-order'])
  })

  test('concurrent messages may be stored in any order', () => {
    expect(checkOrder([sent(0, at(1, 8)), sent(0, { lane: 'b', sentMs: 6, ...at(0, 9) })])).toEqual([])
  })
})

describe('consumers', () => {
  const check = (
    ack: 'auto' | 'manual',
    ...events: readonly ReturnType<typeof delivered>[]
  ): readonly string[] =>
    checks(checkConsumers({ consumers: [consumer(ack, events)], sent: THREE }, contents(STORED)))

  test('a redelivery is permitted only of a response near a crash, and only after the timeout', () => {
    const checkAfter = (crashMs: number, repeatMs: number): readonly string[] => {
      const events = [
        [0, 5000],
        [1, 9000],
        [0, repeatMs],
        [2, 30_000],
      ].map(([offset, atMs]) => ({ ...delivered(offset!), atMs: atMs! }))
      const consumers = [withoutUnconfirmed(consumer('auto', events), [crashMs])]
      return checks(checkConsumers({ consumers, sent: THREE }, contents(STORED)))
    }
    expect(checkAfter(5050, 21_000)).toEqual([])
    expect(checkAfter(5050, 10_000)).toEqual(['consumer-went-back'])
    expect(checkAfter(8000, 21_000)).toEqual(['consumer-went-back'])
  })

  test('a position that goes back', () => {
    expect(check('auto', delivered(0), delivered(1), delivered(1), delivered(2))).toEqual([
      'consumer-went-back',
    ])
  })

  test('a position that goes back before an acknowledged offset', () => {
    expect(check('manual', delivered(0), acknowledged(0), delivered(0))).toEqual(['consumer-went-back'])
  })

  test('a message that is skipped', () => {
    expect(check('auto', delivered(0), delivered(2))).toEqual(['consumer-skipped'])
    expect(check('manual', delivered(0), acknowledged(0), delivered(2))).toEqual(['consumer-skipped'])
  })

  test('an empty response before the end', () => {
    expect(check('auto', delivered(0), delivered(1))).toEqual(['consumer-skipped'])
    expect(check('auto')).toEqual(['consumer-skipped'])
  })

  test('a delivered message that differs from the stored one', () => {
    expect(check('auto', delivered(0), delivered(1, 'b#1'), delivered(2))).toEqual(['consumer-wrong-message'])
  })
})

describe('a topic with retention', () => {
  const kept = new Map([['t', 2]])
  const told = (count: number) => ({ kind: 'skipped', partition: 't.1', count }) as const
  const follow = (
    change: Partial<ReturnType<typeof consumer>>,
    ack: 'auto' | 'manual',
    ...events: Parameters<typeof consumer>[1]
  ): readonly string[] =>
    checks(
      checkConsumers(
        { consumers: [{ ...consumer(ack, events), ...change }], sent: THREE },
        trimmed(1, STORED),
      ),
    )

  test('messages before the log start offset are not lost, and offsets continue from there', () => {
    const left = trimmed(1, STORED)
    expect(checkLosses(THREE, left)).toEqual([])
    expect(checkReplicas(left, 3)).toEqual([])
    expect(checkRetention(kept, left)).toEqual([])
  })

  test('a missing message at or after the log start offset is lost', () => {
    expect(checks(checkLosses(THREE, trimmed(1, stored('a#0', 'a#1'))))).toContain('lost')
    expect(checks(checkReplicas(trimmed(0, STORED.slice(1)), 3))).toContain('offsets')
  })

  test('the log start offset must obey the retention setting, and be equal on all replicas', () => {
    expect(checks(checkRetention(kept, trimmed(2, STORED)))).toContain('deleted-too-much')
    expect(checks(checkRetention(new Map(), trimmed(1, STORED)))).toContain('deleted-too-much')
    const { replicas, ...others } = trimmed(1, STORED)
    const late = { ...replicas[2]!, starts: new Map([['t.1', 0]]) }
    expect(checks(checkRetention(kept, { ...others, replicas: [...replicas.slice(0, 2), late] }))).toEqual([
      'log-start',
    ])
  })

  test('a consumer that stays ahead of retention receives every message', () => {
    expect(follow({}, 'auto', delivered(0), delivered(1), delivered(2))).toEqual([])
    expect(follow({}, 'auto', delivered(0, 'b#0'), delivered(1), delivered(2))).toEqual([
      'consumer-wrong-message',
    ])
  })

  test('a consumer that retention overtakes is told the exact number of skipped messages', () => {
    expect(follow({}, 'auto', told(1), delivered(1), delivered(2))).toEqual([])
    expect(
      follow({}, 'manual', told(1), delivered(1), told(1), delivered(1), delivered(2), acknowledged(2)),
    ).toEqual([])
    expect(follow({}, 'auto', delivered(1), delivered(2))).toEqual(['consumer-skipped'])
    expect(follow({}, 'auto', told(2), delivered(2))).toEqual(['consumer-skipped'])
  })

  test('a consumer that was cut off need not reach the end', () => {
    expect(follow({}, 'auto', delivered(0))).toEqual(['consumer-skipped'])
    expect(follow({ end: 'cut-off' }, 'auto', delivered(0))).toEqual([])
    expect(follow({ end: 'cut-off' }, 'auto', delivered(1))).toEqual(['consumer-skipped'])
  })

  test('a strict consumer ends with an error, and its successor begins at the log start offset', () => {
    expect(follow({ end: 'refused' }, 'auto', delivered(0))).toEqual([])
    expect(follow({ isLate: true }, 'auto', delivered(1), delivered(2))).toEqual([])
    expect(follow({ isLate: true }, 'auto', delivered(1))).toEqual(['consumer-skipped'])
  })
})

describe('an empty response', () => {
  const asked = (startedMs: number) => ({ kind: 'empty', startedMs }) as const
  const check = (...events: Parameters<typeof consumer>[1]): readonly string[] =>
    checks(checkEmptiness([consumer('auto', events)], THREE))

  test('is wrong if an undelivered message was acknowledged before the request', () => {
    expect(check(delivered(0), asked(16))).toEqual(['consumer-told-empty'])
    expect(check(asked(6))).toEqual(['consumer-told-empty'])
  })

  test('may omit messages that were acknowledged after the request', () => {
    expect(check(asked(5), delivered(0), asked(15), delivered(1), delivered(2), asked(100))).toEqual([])
  })
})

describe('metadata', () => {
  const check = (...registrations: readonly ReturnType<typeof registration>[]): readonly string[] =>
    checks(checkMetadata(registrations, contents(STORED)))

  test('an acknowledged producer that a database lacks', () => {
    expect(check(registration(2))).toEqual(['metadata-lost', 'metadata-lost', 'metadata-lost'])
  })

  test('a producer of another topic than it was registered for', () => {
    const metadata = contents(STORED).metadata.map((one) => ({ ...one, producers: new Map([[1, 'u']]) }))
    expect(checks(checkMetadata([registration(1)], contents(STORED, { metadata })))).toContain(
      'metadata-lost',
    )
  })

  test('an acknowledged topic that is not listed', () => {
    expect(
      checks(checkMetadata([registration(0, { kind: 'topic', topic: 'u' })], contents(STORED))),
    ).toContain('metadata-lost')
  })

  test('an id that is assigned twice', () => {
    expect(check(registration(1), registration(1))).toEqual(['metadata-ids'])
  })

  test('a lower id for a request that began after a higher one was returned', () => {
    const metadata = contents(STORED).metadata.map((one) => ({
      ...one,
      producers: new Map([
        [1, 't'],
        [2, 't'],
      ]),
    }))
    const late = registration(1, { startedMs: 100, endedMs: 101 })
    expect(checks(checkMetadata([registration(2), late], contents(STORED, { metadata })))).toEqual([
      'metadata-ids',
    ])
  })

  test('databases that disagree', () => {
    const [one, two] = contents(STORED).metadata
    const metadata = [one!, { ...two!, consumers: new Map() }]
    expect(checks(checkMetadata([], contents(STORED, { metadata })))).toEqual(['metadata-differs'])
  })

  test('a request with an unknown outcome may or may not have taken effect', () => {
    expect(check(registration(9, { outcome: 'unknown' }))).toEqual([])
  })
})

describe('messages under lease', () => {
  const check = (
    deliveries: LeasedHistory['deliveries'],
    change: {
      readonly order?: LeasedHistory['order']
      readonly dead?: readonly string[]
      readonly jumps?: readonly number[]
    } = {},
  ): readonly string[] => {
    const { order = 'any', dead = [], jumps = [] } = change
    const history = {
      name: 'w',
      topic: 't',
      deadLetterTopic: 'dead',
      order,
      leaseMs: 1000,
      deliveries,
      deaths: 0,
    }
    const read = new Map([
      ['t.1', STORED],
      ['dead.1', stored(...dead)],
    ])
    const spans = jumps.map((fromMs) => ({
      name: 'clock-ahead 1',
      fromMs,
      healedMs: fromMs,
      wholeMs: fromMs,
    }))
    const sent = THREE.map((message) => ({ ...message, key: 'k' }))
    return checks(checkLeases({ leased: [history], sent }, contents(STORED, { read }), spans))
  }
  const done = (ms: number) => ({ kind: 'acknowledged', startedMs: ms, endedMs: ms + 5, done: true }) as const
  const others = [leased(1, 10, done(20)), leased(2, 30, done(40))]

  test('a message is eventually acknowledged or dead-lettered, after any number of deliveries', () => {
    expect(check([leased(0, 0, done(5)), ...others])).toEqual([])
    expect(check([leased(0, 0), leased(0, 1000, done(1005)), ...others])).toEqual([])
    expect(check([leased(0, 0), ...others], { dead: ['a#0'] })).toEqual([])
    expect(check([leased(0, 0), ...others])).toEqual(['lease-lost'])
    expect(check(others)).toEqual(['lease-lost'])
  })

  test('a late acknowledgement does not count', () => {
    expect(check([leased(0, 0, { ...done(5), done: false }), ...others])).toEqual(['lease-lost'])
  })

  test('a redelivery to a request that began after the acknowledgement', () => {
    const again = leased(0, 1500)
    expect(check([leased(0, 0, done(5)), again, ...others])).toEqual(['lease-after-acknowledgement'])
    expect(check([leased(0, 0, done(5)), { ...again, askedMs: 9 }, ...others])).toEqual([])
  })

  test('a message that is leased to two workers at once', () => {
    const second = leased(0, 900, done(910))
    expect(check([leased(0, 0), second, ...others])).toEqual(['lease-shared'])
    // An overlap is allowed after a nack or a clock jump.
    const returned = { kind: 'returned', startedMs: 500, endedMs: 505, done: true } as const
    expect(check([leased(0, 0, returned), second, ...others])).toEqual([])
    expect(check([leased(0, 0), second, ...others], { jumps: [500] })).toEqual([])
    expect(check([leased(0, 0), second, ...others], { jumps: [5000] })).toEqual(['lease-shared'])
  })

  test('an extended lease lasts longer', () => {
    const extended = { kind: 'extended', startedMs: 700, endedMs: 705, done: true } as const
    const second = leased(0, 1500, done(1510))
    expect(check([leased(0, 0), second, ...others])).toEqual([])
    expect(check([leased(0, 0, extended), second, ...others])).toEqual(['lease-shared'])
  })

  test('reordered responses are sorted by delivery count', () => {
    const late = { ...leased(0, 0), atMs: 1400 }
    const next = { ...leased(0, 1100, done(1500)), deliveryCount: 2 }
    expect(check([next, late, ...others])).toEqual([])
  })

  test('a message that is delivered before the previous one with its key is finished', () => {
    const early = [leased(0, 0, done(15)), ...others]
    expect(check(early, { order: 'key' })).toEqual(['lease-key-order'])
    expect(check(early)).toEqual([])
    expect(check([leased(0, 0, done(5)), ...others], { order: 'key' })).toEqual([])
    expect(check([leased(0, 0), ...others], { order: 'key', dead: ['a#0'] })).toEqual([])
  })
})
