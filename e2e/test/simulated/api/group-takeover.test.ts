import { expect, jest, test } from '@jest/globals'
import { RPC } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { stateOf } from './queries.js'

const WAIT_MS = 120_000
const FROM_WORKERS = { group: 'new', start: { group: 'workers' } }

useCluster({ client: { timeoutMs: WAIT_MS } })

const join = (topic: string, settings?: object) => joinGroup(sluice, topic, settings)
const keyOf = (value: string) => `key-${Number(value) % 7}`

test.each([
  ['any', 'fair'],
  ['any', 'key'],
  ['fair', 'key'],
  ['key', 'fair'],
  ['key', 'any'],
])('after a switch from order %s to %s, exactly the unfinished jobs run', async (from, to) => {
  const topic = `${from}-${to}`
  await sluice.createTopic(topic, { partitions: 3 })
  const publish = (first: number, length: number) =>
    Promise.all(
      Array.from({ length }, (_, n) => sluice.publish(topic, first + n, { key: keyOf(String(first + n)) })),
    )
  const receipts = await publish(0, 40)
  const old = await join(topic, { order: from, lease_ms: 5000, retry_delay_ms: 3_600_000 })
  const leased: Leased[] = []
  await eventually(async () => expect(leased.push(...(await old.take(7)))).toBeGreaterThanOrEqual(7), WAIT_MS)
  const [expiring, completed, retrying, failed, cancelling, released] = leased as [
    Leased,
    Leased,
    Leased,
    Leased,
    Leased,
    Leased,
  ]
  await old.settle('ack', [completed])
  await old.settle('nack', [retrying])
  await old.settle('nack', [failed], { dead_letter: true })
  await old.settle('release', [released])
  await sluice.job(cancelling.job_id).cancel()
  receipts.push(...(await publish(40, 20)))
  for (const n of [39, 40, 55, 56]) await sluice.job(receipts[n]!).cancel()
  const finished = [completed, failed, cancelling]
    .map(({ message }) => message)
    .concat('39', '40', '55', '56')

  const joinNew = () => join(topic, { ...FROM_WORKERS, order: to })
  await expect(joinNew()).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
  expect(await old.take()).toEqual([])
  const members = await eventually(() => Promise.all([joinNew(), joinNew(), joinNew(), joinNew()]), WAIT_MS)
  expect(new Set(members.map(({ consumer_id }) => consumer_id)).size).toBe(1)

  const responses = await members[0].drain()
  const ran = responses.flat()
  expect(ran.toSorted()).toEqual(
    Object.keys(receipts)
      .filter((n) => !finished.includes(n))
      .sort(),
  )
  for (const key of to === 'any' ? [] : new Set(ran.map(keyOf))) {
    const values = ran.filter((value) => keyOf(value) === key).map(Number)
    expect(values).toEqual(values.toSorted((a, b) => a - b))
  }
  expect(responses.every((values) => new Set(values.map(keyOf)).size === values.length)).toBe(to === 'key')

  const states = (group: string) =>
    Promise.all(
      [expiring, completed, failed].map(({ message }) => stateOf(receipts[Number(message)]!, group)),
    )
  expect([await states('workers'), await states('new')].flat()).toEqual([
    'completed',
    'completed',
    'failed',
    'completed',
    'completed',
    'failed',
  ])
  await sluice.request('POST', `/topics/${topic}.dead/redrive`, {})
  expect(await members[0].drain()).toEqual([[failed.message]])
})

test('through two replacements, lists agree with statuses, a failure can be retried at once, and no cancelled job runs', async () => {
  const topic = 'chain'
  await sluice.createTopic(topic, { partitions: 1 })
  const values = ['cancelled', 'completed', 'failed', 'tried', 'completed too', 'failed too', 'open', 'ahead']
  const ids = await sluice.publishAll(
    topic,
    values.map((value) => ({ value, key: 'k' })),
    { jobIds: true },
  )
  const jobOf = (value: string) => sluice.job(ids[values.indexOf(value)]!)
  const old = await join(topic, { retry_delay_ms: 3_600_000 })
  await jobOf('cancelled').cancel()
  const leased = await old.take(5)
  const named = (start: string) => leased.filter(({ message }) => message.startsWith(start))
  await old.settle('ack', named('completed'))
  await old.settle('nack', named('failed'), { dead_letter: true })
  await old.settle('nack', named('tried'), { error: 'no paper' })
  await Promise.all([jobOf('tried').cancel(), jobOf('ahead').cancel()])
  const tried = await jobOf('tried').status()
  const replace = (from: string, group: string, order: string) =>
    eventually(() => join(topic, { group, start: { group: from }, order }), WAIT_MS)
  const expectStates = async (expected: readonly string[], groups: readonly string[]) => {
    for (const group of groups) {
      const statuses = await Promise.all(ids.map((id) => sluice.job(id, { group }).status()))
      expect(statuses.map(({ state }) => state)).toEqual(expected)
      const finished: string[] = []
      for await (const { id } of sluice.jobs(topic, { group, order: 'finished' })) finished.push(id)
      expect(finished.sort()).toEqual(
        ids.filter((_, i) => /completed|failed|cancelled/.test(expected[i]!)).sort(),
      )
      const counts = await sluice.countJobs(topic, { group })
      for (const state of ['waiting', 'retrying', 'completed', 'failed', 'cancelled'] as const) {
        const wanted = ids.filter((_, i) => expected[i] === state)
        expect(counts[state]).toMatchObject({ count: wanted.length })
        for (const order of ['partition', 'newest']) {
          const listed: string[] = []
          for (let after: string | undefined = ''; after !== undefined;) {
            const query = `group=${group}&state=${state}&order=${order}&limit=2${after}`
            const page = await sluice.request('GET', `/topics/${topic}/jobs?${query}`)
            listed.push(...(page['jobs'] as readonly Leased[]).map(({ job_id }) => job_id))
            after = typeof page['next'] === 'string' ? `&after=${page['next']}` : undefined
          }
          expect(listed).toEqual(order === 'newest' ? wanted.toReversed() : wanted)
        }
      }
    }
  }

  const fair = await replace('workers', 'fair', 'fair')
  expect(await jobOf('failed').retry()).toMatchObject({ retried: true })
  expect((await fair.drain()).flat()).toEqual(['failed', 'open'])
  const third = await replace('fair', 'third', 'key')
  const [cancelled, completed] = ['cancelled', 'completed']
  await expectStates(
    [cancelled, completed, completed, cancelled, completed, 'failed', completed, cancelled],
    ['workers', 'fair', 'third'],
  )

  await third.send('seek', { partition: `${topic}.1`, offset: 0 })
  const replayed = values.map((value) => (/cancelled|tried|ahead/.test(value) ? cancelled : 'waiting'))
  await expectStates(replayed, ['workers'])
  await Promise.all([old.send('deregister', { force: true }), fair.send('deregister', { force: true })])
  await expectStates(replayed, ['workers', 'third'])
  expect(await jobOf('tried').status()).toEqual(tried)
  expect((await third.drain()).flat()).toEqual(values.filter((_, i) => replayed[i] === 'waiting'))
})

test('the new group has every failure and cancellation when it appears, also more than one step copies', async () => {
  const topic = 'ended'
  await sluice.createTopic(topic, { partitions: 1 })
  const keys = ['failing', ...Array<string>(2500).fill('gone'), 'kept']
  await sluice.publishAll(
    topic,
    keys.map((key) => ({ key, value: key })),
  )
  const old = await join(topic)
  await old.settle('nack', await old.take(1), { dead_letter: true })
  await old.settle('release', [...(await old.take(600)), ...(await old.take(600))])
  await sluice.publishAll(topic, [{ key: 'kept', value: 'kept' }])
  await sluice.cancelJobs(topic, { key: 'gone' })
  const next = await eventually(() => join(topic, FROM_WORKERS), WAIT_MS)
  expect(await sluice.retryJobs(topic, { key: 'failing' })).toMatchObject({ retried: 1 })
  await old.send('deregister', { force: true })
  await next.send('seek', { partition: `${topic}.1`, offset: 0 })
  expect((await next.drain()).flat()).toEqual(['failing', 'kept', 'kept'])
})

test('the jobs of a key are cancelled and counted while a running job holds up the replacement', async () => {
  const topic = 'held-up'
  await sluice.createTopic(topic, { partitions: 2 })
  await sluice.publish(topic, 'running', { key: 'gone', partition: 1 })
  const old = await join(topic, { lease_ms: 600_000 })
  const running = await old.take()
  const values = ['kept', ...Array<string>(150).fill('gone')]
  await sluice.publishAll(
    topic,
    [1, 2].flatMap((partition) => values.map((value) => ({ key: value, value, partition }))),
  )
  const joining = eventually(() => join(topic, FROM_WORKERS), WAIT_MS)
  // By now the second partition, in which no job is running, has been copied.
  await delay(1000)
  const cancelled = sluice.cancelJobs(topic, { key: 'gone' })
  await eventually(async () => expect(await sluice.countJobs(topic)).toMatchObject({ waiting: { count: 2 } }))
  await delay(100)
  await old.settle('nack', running)
  expect(await cancelled).toEqual({ cancelled: 300, cancelling: 1 })
  expect((await (await joining).drain()).flat()).toEqual(['kept', 'kept'])
})

test('a group cannot be replaced while a dead letter blocks one of its keys', async () => {
  const topic = 'blocked'
  await sluice.createTopic(topic, { partitions: 1 })
  const failing = await sluice.publish(topic, 'first', { key: 'k' })
  await sluice.publish(topic, 'second', { key: 'k' })
  const settings = { order: 'key', on_dead_letter: 'block' }
  const old = await join(topic, settings)
  await old.settle('nack', await old.take(), { dead_letter: true })
  await eventually(async () => expect(await stateOf(failing)).toBe('failed'), WAIT_MS)
  const joinNew = () => join(topic, { ...FROM_WORKERS, ...settings })
  await expect(joinNew()).rejects.toMatchObject({
    code: 'GROUP_MISMATCH',
    message: expect.stringContaining('Dead letters block'),
  })

  await sluice.publish(topic, 'other', { key: 'other' })
  await eventually(async () => expect(await old.drain()).toEqual([['other']]), 5000)
  await sluice.job(failing).retry()
  expect(await (await joinNew()).drain()).toEqual([['first'], ['second']])
})

test('a worker waits for the running jobs, takes over the unique keys, and restarts after the old group is deleted', async () => {
  const topic = 'switch'
  const unique = (dedupKey: string) =>
    sluice.publish(topic, dedupKey, { dedupKey, dedupUntil: 'finished', dedupGroup: 'workers' })
  const [started, ending] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  const ran: string[] = []
  const stop = new AbortController()
  const old = sluice.work(
    topic,
    { concurrency: 1, prefetch: false, signal: stop.signal },
    async ({ text }) => {
      ran.push(`old ${text}`)
      started.resolve(undefined)
      await ending.promise
    },
  )
  await unique('a')
  await started.promise
  const waiting = await unique('b')
  await expect(sluice.work(topic, { order: 'fair' }, () => undefined)).rejects.toThrow(
    "from: { group: 'workers' }",
  )
  const options = { group: 'new', order: 'fair', from: { group: 'workers' } } as const
  const successor = sluice.work(
    topic,
    { ...options, signal: stop.signal },
    ({ text }) => void ran.push(`new ${text}`),
  )
  const isPaused = async () =>
    expect(await sluice.request('GET', '/groups/workers')).toMatchObject({
      topics: expect.arrayContaining([expect.objectContaining({ topic, paused: true })]),
    })
  await eventually(isPaused, WAIT_MS)
  await expect(join(topic, { ...FROM_WORKERS, order: 'fair' })).rejects.toThrow('still has running jobs')
  expect(ran).toEqual(['old a'])
  ending.resolve(undefined)
  await sluice.job(waiting).result()
  await sluice.job(await unique('b')).result()
  expect(ran).toEqual(['old a', 'new b', 'new b'])
  stop.abort()
  await Promise.all([old, successor])
  await expect(join(topic, { ...FROM_WORKERS, group: 'third' })).rejects.toThrow(
    'Group new has already taken over',
  )

  await (await join(topic)).send('deregister', { force: true })
  const last = await unique('b')
  expect([last.duplicate, (await unique('b')).duplicate]).toEqual([undefined, true])
  const { output } = await runSluice(
    ['consume', topic, '--group', 'new', '--from', 'group:workers', '--no-follow'],
    cluster,
  )
  expect(output).toBe('b\n')
  expect(await unique('b')).toMatchObject({ offset: last.offset + 1 })
})

test.each([{ kinds: ['broker'] }, { kinds: ['broker', 'read-manager'] }])(
  'a long backlog is copied in steps through a failover of $kinds, and a resumed group has its own jobs again',
  async ({ kinds }) => {
    const topic = `long-${kinds.join('-')}`
    const count = 40_000
    const ids = await sluice.publishAll(
      topic,
      Array.from({ length: count }, (_, n) => ({ value: n, key: keyOf(String(n)) })),
      { jobIds: true },
    )
    const old = await join(topic, { order: 'fair' })
    const first = await old.take(100)
    expect(first.map(({ job_id }) => job_id)).toEqual(first.map(({ message }) => ids[Number(message)]))
    await old.settle('ack', first)
    // Only the jobs that the old group has read are copied.
    await eventually(async () => {
      await old.settle('release', await old.take(1))
      expect(await sluice.keyBacklogs(topic)).toMatchObject({ uncounted: 0 })
    }, WAIT_MS)
    const victims = cluster.simulated.services.filter(({ kind }) => kinds.includes(kind))
    // The processes crash when the leader has committed the first step, and is about to respond.
    const { response } = RPC.TAKE_OVER_JOBS
    const steps = jest.spyOn(response, 'encode').mockImplementationOnce((progress) => {
      for (const service of victims) service.kill()
      return response.encode(progress)
    })
    const joining = eventually(() => join(topic, { ...FROM_WORKERS, order: 'key' }), WAIT_MS)
    await eventually(() => expect(steps).toHaveBeenCalled(), WAIT_MS)
    expect(steps).toHaveBeenLastCalledWith('copying')
    for (const service of victims) service.start()
    steps.mockClear()
    const { consumer_id } = await joining
    const laterSteps = steps.mock.calls.flat()
    steps.mockRestore()
    expect(laterSteps.slice(-2)).toEqual(['copying', 'done'])
    // A read manager that does not know the new group yet would cancel the job in both groups.
    for (const { url } of cluster.simulated.services.filter(({ kind }) => kind === 'read-manager'))
      await eventually(
        async () =>
          expect((await fetch(`${url}/topics/${topic}/jobs/${ids[0]!}?group=new`)).status).toBe(200),
        WAIT_MS,
      )
    await sluice.job(ids.at(-1)!).cancel()
    const lagOf = async (id: unknown) =>
      (await sluice.request('GET', `/consumer/lag?topic=${topic}&consumer_id=${String(id)}`))['lag']
    expect([await lagOf(consumer_id), await lagOf(old.consumer_id)]).toEqual([count - 101, count - 100])
    await old.send('resume', { force: true })
    await eventually(
      async () => expect((await sluice.job(ids.at(-1)!).status()).state).toBe('waiting'),
      WAIT_MS,
    )
  },
)

test.each([
  [
    { start: { group: 'wrokers' } },
    'topic bad has no group wrokers to start from. Its groups are: plain, workers.',
  ],
  [{ start: { group: 'plain' } }, 'can only start from one with "ack": "each"'],
  [{ start: { group: 'new' } }, 'set group to another name'],
  [{ start: { group: 'workers', offset: 1 } }, 'start must be'],
  [{ ack: 'auto' }, 'only a new group with "ack": "each"'],
  [{ key_concurrency: 1 }, 'key_concurrency'],
])('the registration %j is rejected, and pauses nothing', async (fields, text) => {
  await sluice.publish('bad', '')
  await join('bad', { group: 'plain', ack: 'auto' })
  const old = await join('bad')
  await expect(join('bad', { ...FROM_WORKERS, ...fields })).rejects.toThrow(text)
  expect(await old.drain()).toEqual([['']])
})

test('a resume in several topics skips a replaced group, and one that undoes the replacement says so', async () => {
  for (const topic of ['emails', 'reports']) {
    await sluice.createTopic(topic, { partitions: 1 })
    await join(topic, { group: 'shared' })
  }
  const next = await join('reports', { group: 'fair', start: { group: 'shared' } })
  const receipt = await sluice.publish('reports', 'first')
  await next.drain()
  const run = async (verb: string, ...flags: string[]) =>
    (await runSluice(['group', verb, 'shared', ...flags], cluster)).output
  expect(await run('pause')).toBe(
    'Group shared is paused in emails, reports.\nreports: The group was already paused.\n',
  )
  expect(await run('resume')).toMatch(
    /^Group shared is active in emails.\nreports: .* stays paused .* by fair/,
  )
  expect(await stateOf(receipt, 'shared')).toBe('completed')
  expect(await run('resume', '--topic', 'reports', '--force')).toContain('This undid its replacement by fair')
  await eventually(async () => expect(await stateOf(receipt, 'shared')).toBe('waiting'), WAIT_MS)
})
