import { afterEach, expect, jest, test } from '@jest/globals'
import { pino } from 'pino'
import { RemovalAudit } from '../../src/kafka/groups/removal-audit.js'

afterEach(() => void jest.useRealTimers())

test('many evictions become one audit event a minute, which neither a failure nor a shutdown loses', async () => {
  jest.useFakeTimers()
  const propose = jest.fn<(command: { reason: string }) => Promise<void>>().mockResolvedValue()
  const audit = new RemovalAudit({
    brokerId: 1,
    topics: { propose },
    clock: Date,
    logger: pino({ level: 'silent' }),
  } as unknown as ConstructorParameters<typeof RemovalAudit>[0])
  audit.add('evicted', ['a\0'])
  for (let i = 0; i < 100; i++) audit.add('evicted', [String(i)])
  expect(propose).toHaveBeenCalledTimes(1)
  propose.mockRejectedValueOnce(new Error('no leader'))
  await jest.advanceTimersByTimeAsync(180_000)
  const summary = 'deleted the offsets of "0", "1", "2", "3", "4" and 95 more'
  expect(propose.mock.calls.map(([{ reason }]) => reason)).toEqual([
    'deleted the offsets of "a\\u0000"',
    summary,
    summary,
  ])
  audit.add('expired', ['first'])
  audit.add('expired', ['last'])
  await audit.close()
  expect(propose.mock.lastCall).toMatchObject([{ cause: 'expired', reason: 'deleted the offsets of "last"' }])
  expect(jest.getTimerCount()).toBe(0)
})
