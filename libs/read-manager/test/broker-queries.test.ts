import { expect, test } from '@jest/globals'
import type { BrokerStats, StatsRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { BrokerQueries } from '../src/stats/broker-queries.js'

const partition = (groupId: number, end: number): BrokerStats['partitions'][number] => ({
  groupId,
  start: 0,
  end,
})
const revision = (count: number): NonNullable<BrokerStats['revision']> => ({ run: 'r', count })

/** Takes a sample for each response of one broker. Returns the revisions that were sent, and the last report. */
async function sample(
  ...responses: readonly (Partial<BrokerStats> | Error)[]
): Promise<{ readonly sent: readonly (number | undefined)[]; readonly report: unknown }> {
  const sent: (number | undefined)[] = []
  const queries = new BrokerQueries({
    state: { brokers: () => [{ id: 1 }] },
    callBroker(_id: number, _rpc: unknown, { since }: StatsRequest) {
      const response = responses[sent.push(since?.count) - 1]
      return response instanceof Error ? Promise.reject(response) : Promise.resolve(response)
    },
  } as unknown as ConstructorParameters<typeof BrokerQueries>[0])
  let report: unknown
  while (sent.length < responses.length) report = (await queries.reports({ isBrief: true })).get(1)
  return { sent, report }
}

const WHOLE = { partitions: [partition(7, 0), partition(8, 0)], revision: revision(1) }

test('deltas of the statistics accumulate', async () => {
  expect(
    await sample(
      WHOLE,
      { partitions: [partition(8, 5)], revision: revision(2), isDelta: true },
      { partitions: [partition(9, 1)], revision: revision(3), isDelta: true },
    ),
  ).toMatchObject({
    sent: [undefined, 1, 2],
    report: { partitions: [partition(7, 0), partition(8, 5), partition(9, 1)] },
  })
})

test('a whole list without a revision replaces the known one', async () => {
  const whole = { partitions: [partition(8, 5)] }
  expect(await sample(WHOLE, whole)).toEqual({ sent: [undefined, 1], report: whole })
  expect((await sample(WHOLE, whole, whole)).sent).toEqual([undefined, 1, undefined])
})

test('a failed request is followed by one for the whole list', async () => {
  const failure = new BrokerError('BROKER_UNREACHABLE', 'down')
  expect((await sample(WHOLE, failure, WHOLE)).sent).toEqual([undefined, 1, undefined])
})
