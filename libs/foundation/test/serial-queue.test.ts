import { describe, expect, test } from '@jest/globals'
import { nextTurn, SerialQueue } from '@sluice/foundation'

test('calls run one at a time and in order, and a failure affects only its own call', async () => {
  const queue = new SerialQueue()
  const steps: string[] = []
  const results = await Promise.allSettled(
    ['a', 'b', 'c'].map((name) =>
      queue.run(async () => {
        steps.push(`start ${name}`)
        await nextTurn()
        steps.push(`end ${name}`)
        if (name === 'b') throw new Error('failed')
        return name
      }),
    ),
  )
  expect(steps).toEqual(['start a', 'end a', 'start b', 'end b', 'start c', 'end c'])
  expect(results).toMatchObject([{ value: 'a' }, { reason: { message: 'failed' } }, { value: 'c' }])
})

test.each([false, true])(
  'with startsAtOnce %s, that decides if a call starts synchronously',
  async (startsAtOnce) => {
    let hasStarted = false
    const running = new SerialQueue({ startsAtOnce }).run(() => (hasStarted = true))
    expect(hasStarted).toBe(startsAtOnce)
    expect(await running).toBe(true)
  },
)

test('a call waits for the running one, although an earlier one has ended', async () => {
  const queue = new SerialQueue()
  const second = Promise.withResolvers<undefined>()
  const first = queue.run(() => undefined)
  void queue.run(() => second.promise)
  await first
  const third = queue.run(() => 'started')
  expect(await Promise.race([third, nextTurn()])).toBeUndefined()
  second.resolve(undefined)
  expect(await third).toBe('started')
})

test('pending waits for the calls so far, has neither their result nor their error, and is then undefined', async () => {
  const queue = new SerialQueue()
  const later = Promise.withResolvers<string>()
  const failing = queue.run(() => Promise.reject(new Error('failed')))
  const afterFailure = queue.pending
  void queue.run(() => later.promise)
  await expect(afterFailure).resolves.toBeUndefined()
  await expect(failing).rejects.toThrow('failed')
  later.resolve('result')
  await expect(queue.pending).resolves.toBeUndefined()
  expect(queue.pending).toBeUndefined()
})

describe('keys', () => {
  test('serialise the tasks of a key despite failures, and run different keys concurrently', async () => {
    const queue = new SerialQueue<string>({ startsAtOnce: true })
    const first = Promise.withResolvers<undefined>()
    const done: string[] = []
    const a1 = queue.runFor('a', () => first.promise.then(() => done.push('a1')))
    const a2 = queue.runFor('a', () => done.push('a2'))
    await queue.runFor('b', () => done.push('b'))
    expect(done).toEqual(['b'])
    first.reject(new Error('it failed'))
    await expect(a1).rejects.toThrow('it failed')
    await a2
    const failing = queue.runFor('c', () => {
      throw new Error('at once')
    })
    await expect(failing).rejects.toThrow('at once')
    await queue.idle()
    expect(done).toEqual(['b', 'a2'])
  })

  test('are idle only after the calls that arrive meanwhile', async () => {
    const queue = new SerialQueue<string>()
    let hasEnded = false
    void queue.runFor('a', () => void queue.runFor('b', () => nextTurn().then(() => (hasEnded = true))))
    await queue.idle()
    expect(hasEnded).toBe(true)
  })
})
