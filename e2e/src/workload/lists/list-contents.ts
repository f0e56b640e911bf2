import { randomBytes, randomUUID } from 'node:crypto'
import type { ErrorCode } from '@sluice/domain'
import { type ListTarget, PARTITION_COUNT, times } from './list-target.js'

export interface ListRequest {
  readonly params?: Readonly<Record<string, string>>
  readonly query?: Readonly<Record<string, string>>
  readonly body?: Readonly<Record<string, unknown>>
}

export interface Content {
  readonly build: (
    target: ListTarget,
    count: number,
    isRejected: boolean,
  ) => ListRequest | Promise<ListRequest>
  /** The error for a list at its bound. By default, the request succeeds. */
  readonly error?: ErrorCode | undefined
}

export interface ListContents {
  /** A number of `distinct` items that nearly reaches the size limit of the whole request. */
  readonly floodCount: number
  readonly responseBytesMax: number
  readonly contents: { readonly distinct: Content; readonly repeated: Content } & Readonly<
    Record<string, Content>
  >
}

const QUEUE = { group: 'queued', ack: 'each' }
/** Other cases add groups and delayed jobs to the same topic. */
const ALL_GROUPS = { for_all_groups: true }
const KIB = 1024
const MIB = 1024 * KIB

const headersOf = (count: number, value = '', first = 0): object =>
  Object.fromEntries(times(count, (n) => [`h${(first + n).toString(36)}`, value]))

function produced(messages: (count: number) => readonly unknown[], error?: ErrorCode): Content {
  return {
    error,
    build: async (target, count) => ({ body: { ...(await target.producer()), messages: messages(count) } }),
  }
}

const each = (message: (n: number) => unknown): Content => produced((count) => times(count, message))

/** The parser is that of `produce`, so these only check that the bounds apply without a producer too. */
function published(
  bodyOf: (count: number) => Readonly<Record<string, unknown>>,
  repeatedOf: typeof bodyOf,
): ListContents {
  const of = (build: typeof bodyOf): Content => ({
    build: (_, count) => ({ params: { topic: 'published-lists' }, body: build(count) }),
  })
  return {
    floodCount: 240_000,
    responseBytesMax: 2 * MIB,
    contents: { distinct: of(bodyOf), repeated: of(repeatedOf) },
  }
}

/** A filter cannot change, so `alterGroup` names a group that does not exist. */
function filterLists(
  operation:
    | 'registerConsumer'
    | 'createQueue'
    | 'alterGroup'
    | 'cancelJobs'
    | 'retryJobs'
    | 'discardJobs'
    | 'promoteJobs',
): Readonly<Record<string, ListContents>> {
  const changesDelayed = operation === 'cancelJobs' || operation === 'promoteJobs'
  const of = (filterOf: (values: readonly string[]) => object): ListContents => {
    const content = (valueOf: (n: number) => string): Content => ({
      error: operation === 'alterGroup' ? 'GROUP_NOT_FOUND' : undefined,
      async build(target, count) {
        const filter = filterOf(times(count, valueOf))
        if (operation === 'alterGroup') return { params: { group: 'missing' }, body: { filter } }
        if (operation === 'createQueue')
          return { body: { topic: (await target.producer()).topic, group: randomUUID(), filter } }
        if (operation !== 'registerConsumer')
          return {
            params: { topic: await target.jobs() },
            body: { filter, dry_run: true, ...(changesDelayed && ALL_GROUPS) },
          }
        return { body: { topic: (await target.producer()).topic, ack: 'each', filter } }
      },
    })
    const contents = { distinct: content(String), repeated: content(() => 'x') }
    return { floodCount: 50_000, responseBytesMax: 4 * KIB, contents }
  }
  return {
    [`${operation} filter.headers`]: of((values) => ({
      headers: Object.fromEntries(values.map((value, n) => [`h${n.toString(36)}`, value.slice(-1)])),
    })),
    [`${operation} filter.key`]: of((key) => ({ key })),
    [`${operation} filter.key.not`]: of((not) => ({ key: { not } })),
  }
}

function stateContents(states: readonly string[]): ListContents {
  const of = (stateCount: number): Content => ({
    build: async (target, count) => ({
      params: { topic: await target.jobs() },
      body: {
        all: true,
        dry_run: true,
        states: times(count, (n) => states[n % stateCount]),
        ...(states.includes('delayed') && ALL_GROUPS),
      },
    }),
  })
  return {
    floodCount: 50_000,
    responseBytesMax: 4 * KIB,
    contents: { distinct: of(states.length), repeated: of(1) },
  }
}

function jobStates(states: readonly string[]): Content {
  return {
    async build(target, count) {
      const topic = await target.jobs()
      return {
        params: { topic, job_id: await target.firstJobOf(topic) },
        body: { states: times(count, (n) => states[n % states.length]) },
      }
    },
  }
}

function counted(priority: (n: number) => string): Content {
  return {
    build: async (target, count) => ({
      params: { topic: await target.jobs() },
      query: { priorities: times(count, priority).join() },
    }),
  }
}

function otherTopics(topicCount: number): Content {
  return {
    build: async (target, count) => {
      const consumers = await target.groupInTopics(topicCount)
      const topics = times(count, (n) => consumers[n % topicCount]!.topic)
      return { body: { ...consumers[0], per_second: 1, other_topics: topics } }
    },
  }
}

function queueContents(fields: object = {}): ListContents {
  const ofQueue = (topicCount: number): Content => ({
    build: async (target, count) => {
      const consumers = await target.groupInTopics(topicCount, QUEUE)
      const topics = times(count, (n) => consumers[n % topicCount]!.topic)
      return { body: { topic: consumers[0]!.topic, group: QUEUE.group, other_topics: topics, ...fields } }
    },
  })
  return {
    floodCount: 18_000,
    responseBytesMax: 64 * KIB,
    contents: { distinct: ofQueue(99), repeated: ofQueue(1) },
  }
}

function headerContents(
  place: (target: ListTarget, headers: object) => ListRequest | Promise<ListRequest>,
  more: Readonly<Record<string, Content>> = {},
): ListContents {
  const of = (headers: (count: number) => object, error?: ErrorCode): Content => ({
    error,
    build: (target, count) => place(target, headers(count)),
  })
  return {
    floodCount: 240_000,
    responseBytesMax: 2 * MIB,
    contents: {
      distinct: of(headersOf),
      repeated: of((count) => headersOf(count, 'x'.repeat(10_000))),
      'too large': of((count) => headersOf(count, 'x'.repeat(70_000)), 'MESSAGE_TOO_LARGE'),
      'huge invalid': of(() => ({ ['h'.repeat(7 * MIB)]: 1 }), 'INVALID_REQUEST'),
      ...more,
    },
  }
}

/** @param fields the operation's other fields, at their largest */
function ackIdContents(fields: object, more: Readonly<Record<string, Content>> = {}): ListContents {
  const withPart = (id: string, index: number, part: string): string =>
    id.split('.').with(index, part).join('.')
  return {
    floodCount: 25_000,
    responseBytesMax: 512 * KIB,
    contents: {
      distinct: settled(fields, (ids, n) => ids[n % ids.length]!),
      repeated: settled(fields, (ids) => ids[0]!),
      scattered: settled(fields, (ids, n) => ids[(2 * n) % ids.length]!),
      "other requests'": settled(
        fields,
        (ids, n) => withPart(ids[n]!, 3, randomBytes(16).toString('base64url')),
        'LEASE_EXPIRED',
      ),
      'differently counted': settled(fields, (ids, n) => withPart(ids[n]!, 2, String(n + 1))),
      "unknown partitions'": settled(
        fields,
        (ids, n) => withPart(ids[n]!, 0, String(n + 1)),
        'PARTITION_NOT_FOUND',
      ),
      ...more,
    },
  }
}

function settled(
  fields: object,
  ackId: (ids: readonly string[], n: number) => string,
  error?: ErrorCode,
): Content {
  return {
    error,
    async build(target, count, isRejected) {
      const { consumer, ackIds } = await target.leases(isRejected)
      return { body: { ...consumer, ...fields, ack_ids: times(count, (n) => ackId(ackIds, n)) } }
    },
  }
}

function jobValueContents(field: string): ListContents {
  const of = (
    value: string,
    ackIdsOf: (ids: readonly string[]) => readonly string[],
    error?: ErrorCode,
  ): Content => ({
    error,
    async build(target, count, isRejected) {
      const { consumer, ackIds } = await target.leases(isRejected)
      const ack_ids = ackIdsOf(ackIds)
      const values = Object.fromEntries(times(count, (n) => [ack_ids[n] ?? String(n), value]))
      return { body: { ...consumer, ack_ids, [field]: values } }
    },
  })
  return {
    floodCount: 20_000,
    responseBytesMax: 512 * KIB,
    contents: {
      distinct: of('x', (ids) => ids),
      repeated: of('x', (ids) => ids.map(() => ids[0]!), 'INVALID_REQUEST'),
    },
  }
}

function watched(jobId: (n: number) => string): Content {
  return {
    async build(target, count) {
      return {
        params: { topic: await target.jobs() },
        body: { jobs: times(count, (n) => ({ job_id: jobId(n) })) },
      }
    },
  }
}

function listedAfter(offset: (n: number) => number): Content {
  return {
    build: async (target, count) => ({
      params: { topic: await target.jobs() },
      query: { state: 'waiting', order: 'oldest', after: `o${times(count, offset).join('_')}_` },
    }),
  }
}

function offsetContents(field: string, offset: number): ListContents {
  const of = (partitions: (count: number) => readonly number[], error?: ErrorCode): Content => ({
    error,
    build: async (target, count) => ({
      params: { topic: await target.largeMessages() },
      query: {
        max_messages: '1000',
        [field]: partitions(count)
          .map((number) => `${number}:${offset}`)
          .join(),
      },
    }),
  })
  return {
    floodCount: 1200,
    responseBytesMax: 16 * MIB,
    contents: {
      distinct: of((count) => times(count, (n) => n + 1), 'PARTITION_NOT_FOUND'),
      repeated: of((count) => times(count, () => 1), 'INVALID_REQUEST'),
      'all existing': of(() => times(PARTITION_COUNT, (n) => n + 1)),
    },
  }
}

const scopes = (scope: (n: number) => string): Content => ({
  build: (_, count) => ({ body: { scopes: times(count, scope) } }),
})

/** The contents for each name that `listFields` returns. */
export const LIST_CONTENTS: Readonly<Record<string, ListContents>> = {
  'browseMessages offsets': offsetContents('offsets', 0),
  'browseMessages before_offsets': offsetContents('before_offsets', 1),
  'produce messages': {
    floodCount: 240_000,
    responseBytesMax: 2 * MIB,
    contents: {
      distinct: each(String),
      repeated: each(() => 'x'.repeat(800)),
      large: produced(() => times(8, () => 'x'.repeat(1_000_000))),
      keyed: each((n) => ({ message: '', key: String(n) })),
      identified: each(() => ({ message: '', message_id: randomUUID() })),
      'identically identified': each(() => ({ message: '', message_id: 'same' })),
      deduplicated: each((n) => ({ message: '', key: String(n), dedup_key: randomUUID() })),
      duplicate: each(() => ({ message: '', dedup_key: 'same' })),
      delayed: each((n) => ({ message: '', delay_ms: 86_400_000, schedule_id: String(n) })),
      "unknown partitions'": produced(
        (count) => times(count, (n) => ({ message: '', partition: n + 1 })),
        'PARTITION_NOT_FOUND',
      ),
      'huge invalid': produced(() => [{ ['x'.repeat(7 * MIB)]: 1 }], 'INVALID_REQUEST'),
    },
  },
  'produce headers': headerContents(async (target, headers) => ({
    body: { ...(await target.producer()), message: '', headers },
  })),
  'produce messages[].headers': headerContents(
    async (target, headers) => ({
      body: { ...(await target.producer()), messages: [{ message: '', headers }] },
    }),
    {
      "9000 messages' equal": produced(
        (count) => Array<object>(9000).fill({ message: '', headers: headersOf(count) }),
        'PAYLOAD_TOO_LARGE',
      ),
      "2400 messages' equal": produced((count) =>
        times(2400, () => ({ message: '', headers: headersOf(count) })),
      ),
      "2400 messages' distinct": produced((count) =>
        times(2400, (n) => ({ message: '', headers: headersOf(count, '', n * count) })),
      ),
    },
  ),
  'publish messages': published(
    (count) => ({ messages: times(count, String) }),
    (count) => ({ messages: times(count, () => 'x') }),
  ),
  'publish headers': published(
    (count) => ({ message: '', headers: headersOf(count) }),
    (count) => ({ message: '', headers: headersOf(count, 'x') }),
  ),
  'publish messages[].headers': published(
    (count) => ({ messages: [{ message: '', headers: headersOf(count) }] }),
    (count) => ({ messages: [{ message: '', headers: headersOf(count, 'x') }] }),
  ),
  'setSchedule headers': headerContents((_, headers) => ({
    params: { topic: 'scheduled-lists', schedule_id: 'yearly' },
    body: { cron: '@yearly', message: '', headers },
  })),
  ...filterLists('registerConsumer'),
  ...filterLists('createQueue'),
  ...filterLists('alterGroup'),
  ...filterLists('cancelJobs'),
  ...filterLists('retryJobs'),
  ...filterLists('discardJobs'),
  ...filterLists('promoteJobs'),
  'cancelJobs states': stateContents(['delayed', 'waiting', 'active', 'retrying']),
  'retryJobs states': stateContents(['retrying', 'failed']),
  'promoteJobs states': stateContents(['delayed', 'retrying']),
  'discardJobs states': stateContents(['failed', 'completed']),
  'discardJob states': {
    floodCount: 50_000,
    responseBytesMax: 4 * KIB,
    contents: { distinct: jobStates(['failed', 'completed']), repeated: jobStates(['failed']) },
  },
  'retryJob states': {
    floodCount: 50_000,
    responseBytesMax: 4 * KIB,
    contents: { distinct: jobStates(['failed', 'retrying']), repeated: jobStates(['failed']) },
  },
  'countJobs priorities': {
    floodCount: 2000,
    responseBytesMax: 16 * KIB,
    contents: {
      distinct: counted((n) => `${n}`),
      repeated: counted(() => '0'),
      wide: counted((n) => `-${n + 1}..${n}`),
    },
  },
  'acknowledge ack_ids': ackIdContents({}),
  'nack ack_ids': ackIdContents(
    { error: 'e'.repeat(200) },
    {
      'scattered dead': settled(
        { dead_letter: true, stack: 's'.repeat(4000) },
        (ids, n) => ids[(2 * n) % ids.length]!,
      ),
    },
  ),
  'release ack_ids': ackIdContents({ delay_ms: 60_000 }),
  'extend ack_ids': ackIdContents({}),
  'takePermits other_topics': {
    floodCount: 18_000,
    responseBytesMax: KIB,
    contents: { distinct: otherTopics(99), repeated: otherTopics(1) },
  },
  'registerConsumer other_topics': queueContents({ ack: 'each' }),
  'createQueue other_topics': queueContents(),
  'pauseQueue other_topics': queueContents(),
  'resumeQueue other_topics': queueContents(),
  'getQueueStatus other_topics': queueContents(),
  'acknowledge results': jobValueContents('results'),
  'acknowledge result_errors': jobValueContents('result_errors'),
  'extend progress': jobValueContents('progress'),
  'watchJobs jobs': {
    floodCount: 40_000,
    responseBytesMax: 64 * KIB,
    contents: {
      distinct: watched((n) => `${n + 1}:0:0`),
      repeated: watched(() => '1:0:0'),
      keyed: watched((n) => `key:${n}`),
    },
  },
  'listJobs after': {
    floodCount: 2000,
    responseBytesMax: 64 * KIB,
    contents: { distinct: listedAfter((n) => n), repeated: listedAfter(() => 0) },
  },
  'createAccessKey scopes': {
    floodCount: 35_000,
    responseBytesMax: 32 * KIB,
    contents: {
      distinct: scopes((n) => `publish:${String(n).padEnd(200, 'x')}*`),
      repeated: scopes(() => 'view'),
    },
  },
}
