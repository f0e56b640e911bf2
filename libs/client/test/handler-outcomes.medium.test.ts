import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, describe, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import {
  type AroundHandler,
  type Handler,
  type NackOptions,
  Sluice,
  UnrecoverableError,
} from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
/** What `onError` has received. */
let errors: unknown[]
/** How each `run()` of the hook `observe` has ended, by offset. */
let outcomes: unknown[]
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await stub.stop()
})

const BOOM = new Error('boom')
const options = { results: true, onError: (error: unknown) => void errors.push(error) }
const forever = new Promise<never>(() => undefined)

function boom(): never {
  throw BOOM
}

function nackThen(nack: NackOptions, next: () => unknown): Handler {
  return (message) => {
    message.nack(nack)
    return next()
  }
}

const observe: AroundHandler = async ({ offset }, run) => {
  outcomes[offset] = await run().catch((error: unknown) => ({ error }))
}

/** Starts a cluster that has `count` messages, whose values are their offsets. */
async function start(aroundHandler?: AroundHandler, count = 1, settings: object = {}): Promise<void> {
  errors = []
  outcomes = []
  const messages = Array.from({ length: count }, (_, offset) => ({
    partition: 't.1',
    offset,
    timestamp: 0,
    message: `${offset}`,
    ack_id: `${offset}`,
  }))
  stub = await StubCluster.start(({ path, body }, nth) => {
    if (path === '/consumer/consume' && nth === 1) return { messages }
    if (path === '/consumer/consume') return body['wait_ms'] === 0 ? { messages: [] } : 'silence'
    return {
      consumer_id: 7,
      settings: { lease_ms: 86_400_000, deliveries_max: 5, order: 'any', ...settings },
    }
  })
  sluice = new Sluice(stub.url, { aroundHandler })
}

const settlements = (): Record<string, unknown>[] =>
  ['ack', 'nack', 'release'].flatMap((action) =>
    stub.of(`/consumer/${action}`).map(({ body }) => ({ action, ...body })),
  )

/** Returns all acks, nacks and releases, once the worker has stopped after its first one. */
async function settled(): Promise<Record<string, unknown>[]> {
  await eventually(() => expect(settlements()).not.toEqual([]), 30_000)
  await sluice.close()
  return settlements()
}

describe('aroundHandler', () => {
  test("runs the handler in its context, receives the handler's result, and cannot replace it", async () => {
    const storage = new AsyncLocalStorage<string>()
    await start(async (message, run) => {
      await storage.run('context', () => observe(message, run))
      return 'other'
    })
    void sluice.work('t', options, () => nextTurn().then(() => storage.getStore()))
    expect(await settled()).toMatchObject([{ action: 'ack', results: { 0: 'context' } }])
    expect([outcomes, errors]).toEqual([['context'], []])
  })

  test.each<[string, Handler, string, object]>([
    ['throws', boom, 'nack', BOOM],
    ['nacks with an error', (message) => message.nack({ error: BOOM }), 'nack', BOOM],
    ['nacks and throws', nackThen({}, boom), 'nack', BOOM],
    ['nacks', (message) => message.nack(), 'nack', { code: 'NACKED' }],
    ['releases', (message) => message.release(), 'release', { code: 'RELEASED' }],
  ])('sees a rejection if the handler %s, and cannot swallow it', async (_, handler, action, error) => {
    await start(observe)
    void sluice.work('t', options, handler)
    expect(await settled()).toMatchObject([{ action }])
    expect(outcomes).toMatchObject([{ error }])
  })

  test('sees a timeout while the handler is still running', async () => {
    await start(observe)
    void sluice.work('t', { ...options, handlerTimeoutMs: 1 }, () => forever)
    expect(await settled()).toMatchObject([{ action: 'nack' }])
    expect(outcomes).toMatchObject([{ error: { code: 'HANDLER_TIMEOUT' } }])
  })

  test('sees the timeout of close()', async () => {
    await start(observe)
    await new Promise((resolve) => void sluice.work('t', options, () => new Promise(resolve)))
    await sluice.close({ timeoutMs: 0 })
    expect(outcomes).toMatchObject([{ error: { code: 'CLOSED' } }])
  })

  test('sees a success if the handler throws after its own ack', async () => {
    await start(observe)
    void sluice.work('t', options, (message) => (message.ack(), boom()))
    expect(await settled()).toMatchObject([{ action: 'ack' }])
    expect([outcomes, errors]).toEqual([[undefined], [BOOM]])
  })

  test('sees a schema mismatch', async () => {
    await start(observe)
    const validate = () => ({ issues: [{ message: 'expected string' }] })
    void sluice.topic('t', { '~standard': { version: 1, vendor: 'test', validate } }).work(options, () => 1)
    expect(await settled()).toMatchObject([{ action: 'nack' }])
    expect(outcomes).toMatchObject([{ error: { code: 'INVALID_MESSAGE' } }])
  })

  test.each<[string, AroundHandler, object]>([
    ['omits run()', () => undefined, { code: 'HOOK_FAILED' }],
    ['acks the message itself', (message) => message.ack({ result: 1 }), { code: 'HOOK_FAILED' }],
    [
      'calls run() after it has returned',
      (_, run) => void setImmediate(() => void run()),
      { code: 'HOOK_FAILED' },
    ],
    ['throws before run()', boom, BOOM],
  ])('fails the attempt without the handler if it %s', async (_, hook, error) => {
    await start(hook)
    void sluice.work('t', options, () => outcomes.push('handled'))
    expect(await settled()).toMatchObject([{ action: 'nack' }])
    expect([outcomes, errors]).toMatchObject([[], [error]])
  })

  test('is limited by the handler timeout, after which run() no longer calls the handler', async () => {
    await start(async (message, run) => {
      await new Promise((resolve) => message.signal.addEventListener('abort', resolve))
      await observe(message, run)
    })
    void sluice.work('t', { ...options, handlerTimeoutMs: 1 }, () => errors.push('handled'))
    expect(await settled()).toMatchObject([{ action: 'nack' }])
    const error = { code: 'HANDLER_TIMEOUT' }
    expect([outcomes, errors]).toMatchObject([[{ error }], [error]])
  })

  test.each<[string, AroundHandler]>([
    ['does not await run()', (_, run) => void run()],
    ['calls run() twice', (_, run) => run().catch(run)],
    [
      'acks the message around run()',
      (message, run) => {
        message.ack()
        void run()
        message.ack()
      },
    ],
  ])('leaves one failed attempt if it %s', async (_, hook) => {
    await start(hook)
    void sluice.work('t', options, () => nextTurn(outcomes.push('handled')).then(boom))
    expect(await settled()).toMatchObject([{ action: 'nack', error: 'boom' }])
    expect([outcomes, errors]).toEqual([['handled'], [BOOM]])
  })

  test('cannot fail a job after run(), and close() waits for it', async () => {
    await start(async (_, run) => {
      await run()
      await eventually(() => expect(stub.of('/consumer/consume').at(-1)!.body['wait_ms']).toBe(0), 30_000)
      boom()
    })
    void sluice.work('t', { ...options, concurrency: 2 }, () => 1)
    await eventually(() => expect(stub.of('/consumer/consume')).toHaveLength(2), 30_000)
    expect(await settled()).toMatchObject([{ action: 'ack', results: { 0: 1 } }])
    expect(errors).toMatchObject([{ code: 'HOOK_FAILED', cause: BOOM }])
  })

  test('can postpone a message instead of running it', async () => {
    await start((message) => message.release({ delayMs: 50 }))
    void sluice.work('t', options, boom)
    expect([await settled(), errors]).toMatchObject([[{ action: 'release', delay_ms: 50 }], []])
  })

  test('sees the outcome of each message of a batch, which omits those that it has not run', async () => {
    await start((message, run) => (message.offset === 0 ? boom() : observe(message, run)), 10_000)
    void sluice.workBatch('t', { ...options, batchSize: 10_000 }, (messages) =>
      messages.map(({ offset }) => (offset === 1 ? BOOM : messages.length)),
    )
    const nacks = (await settled()).filter(({ action }) => action === 'nack')
    expect(nacks.flatMap((nack) => nack['ack_ids'])).toEqual(['0', '1'])
    expect([outcomes[1], new Set(outcomes.slice(2)), outcomes.length]).toEqual([
      { error: BOOM },
      new Set([9999]),
      10_000,
    ])
  })

  test.each<[string, AroundHandler]>([
    ['fails', boom],
    ['nacks', (message) => message.nack()],
    ['releases', (message) => message.release({ delayMs: 50 })],
  ])('keeps the followers of an ordered message that it %s from the handler', async (_, hook) => {
    await start((message, run) => (message.offset === 1 ? hook : observe)(message, run), 4, {
      order: 'partition',
    })
    const handled: number[] = []
    void sluice.workBatch('t', { ...options, order: 'partition' }, (messages) => {
      handled.push(...messages.map(({ offset }) => offset))
    })
    expect(await settled()).toContainEqual(
      expect.objectContaining({ action: 'release', ack_ids: ['2', '3'] }),
    )
    const released = { error: { code: 'RELEASED' } }
    expect([handled, outcomes.slice(2)]).toMatchObject([[0], [released, released]])
  })

  test('must be a function', async () => {
    await start()
    expect(() => new Sluice(stub.url, { aroundHandler: {} as never })).toThrow(
      'aroundHandler must be a function',
    )
  })
})

describe('a nack', () => {
  test.each([
    ['at once', BOOM, (): unknown => undefined],
    ['after a request', BOOM, () => sluice.request('GET', '/')],
    ['as unrecoverable', new UnrecoverableError('boom'), nextTurn],
  ])('keeps its delay, and stores an error that is thrown %s', async (_, error, between) => {
    await start()
    void sluice.work('t', options, async (message) => {
      message.nack({ delayMs: 70 })
      await between()
      throw error
    })
    const [nack, ...others] = await settled()
    expect(nack).toMatchObject({ action: 'nack', delay_ms: 70, error: 'boom', stack: error.stack })
    expect([nack!['dead_letter'], others, errors]).toEqual([undefined, [], [error]])
  })

  test.each([{}, { error: 'busy' }])('with %j does not hide a later timeout from onError', async (nack) => {
    await start()
    void sluice.work(
      't',
      { ...options, handlerTimeoutMs: 1 },
      nackThen(nack, () => forever),
    )
    expect(await settled()).toMatchObject([{ action: 'nack' }])
    expect(errors).toMatchObject([{ code: 'HANDLER_TIMEOUT' }])
  })

  test('keeps its own error', async () => {
    await start()
    void sluice.work('t', options, nackThen({ error: 'busy' }, boom))
    expect(await settled()).toMatchObject([{ action: 'nack', error: 'busy' }])
  })

  test('keeps its lease while it waits, and is sent even if the handler never ends', async () => {
    await start(undefined, 1, { lease_ms: 1000 })
    void sluice.work(
      't',
      options,
      nackThen({ delayMs: 70 }, () => forever),
    )
    await eventually(() => expect(settlements()).toMatchObject([{ action: 'nack', delay_ms: 70 }]), 30_000)
    expect(stub.of('/consumer/extend')).not.toEqual([])
  })

  test('keeps the later messages of an ordered partition from being acknowledged while it waits', async () => {
    await start(undefined, 2, { order: 'partition' })
    void sluice.workBatch('t', { ...options, order: 'partition' }, ([first]) => first!.nack())
    expect(await settled()).toMatchObject([
      { action: 'nack', ack_ids: ['0'] },
      { action: 'release', ack_ids: ['1'] },
    ])
  })
})
