import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { JobMessages } from '../../src/delivery/reading/job-messages.js'
import { SingleReplica } from '../single-replica.js'
import { ACK, type Held, JobQueue } from './job-queue.js'

const REJECT = { kind: 'reject', error: 'broken', stack: '' } as const

let partition: SingleReplica
let queue: JobQueue
beforeEach(async () => {
  partition = await SingleReplica.start()
  queue = new JobQueue(partition)
})
afterEach(() => {
  jest.restoreAllMocks()
  return partition.destroy()
})

async function expectDeadLetter(offset: number): Promise<void> {
  const dead = await queue.leaseDead()
  expect(dead).toMatchObject([{ from: offset, isDead: true }])
  expect(await queue.settle(ACK, dead)).toBe(true)
}

test.each<[string, (held: Held[]) => Promise<boolean>]>([
  ['an ack', (held) => queue.settle(ACK, held)],
  ['a deferrable ack', (held) => queue.settle({ ...ACK, mayWait: true }, held)],
  ['an ack with a result', (held) => queue.complete(held, '1')],
  ['a nack with a delay', (held) => queue.settle({ kind: 'nack', afterMs: 60_000, error: 'busy' }, held)],
])(
  '%s fails after a rejection that is not committed yet, and the job is dead-lettered',
  async (_, settle) => {
    await queue.publish('a')
    const held = await queue.lease()
    expect(await Promise.all([queue.settle(REJECT, held), settle(held)])).toEqual([true, false])
    await expectDeadLetter(0)
    expect(await queue.status(0)).toMatchObject({ state: 'failed', error: 'broken' })
  },
)

test('the ack of a batch skips its rejected job', async () => {
  await queue.publish('abc')
  const [, rejected] = await queue.lease(3)
  const { requestId } = rejected!
  await queue.settle(REJECT, [rejected!])
  const ack = { consumerId: 1, settlement: ACK, messages: [{ requestId, from: 0, to: 3 }] }
  expect((await partition.leases.settle(ack)).rejected).toEqual([{ requestId, from: 1, to: 2 }])
  await expectDeadLetter(1)
  expect(partition.replica.consumers.leases(1).within(0, 3)).toEqual([])
})

test('an ack fails if a rejection overtakes it while it reads the message', async () => {
  await queue.publish('a')
  const held = await queue.lease()
  const read = Promise.withResolvers<undefined>()
  jest.spyOn(JobMessages.prototype, 'seek').mockImplementationOnce(function (this: JobMessages, offset) {
    return read.promise.then(() => this.seek(offset))
  })
  const completing = queue.complete(held, '1')
  await queue.settle(REJECT, held)
  read.resolve(undefined)
  expect(await completing).toBe(false)
  await expectDeadLetter(0)
})

test('after a restart, a rejection can be retried, and an ack still fails', async () => {
  await partition.usePostgres()
  await queue.publish('a')
  const held = await queue.lease()
  await queue.settle(REJECT, held)
  await queue.restart()
  expect([await queue.settle(REJECT, held), await queue.settle(ACK, held)]).toEqual([true, false])
  await expectDeadLetter(0)
})
