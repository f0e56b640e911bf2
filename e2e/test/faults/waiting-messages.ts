import { expect } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../../src/harness/command.js'
import type { LocalCluster } from '../../src/index.js'

const WAIT_MS = 120_000

interface WaitingMessages {
  /** Checks that the list of delayed messages is unchanged. */
  readonly checkList: () => Promise<void>
  /** Checks the source position and the schedule, and replaces the delayed message with one that is due. */
  readonly checkUse: () => Promise<void>
}

/** Creates a topic with one replica, a delayed and a cancelled message, a schedule and a source position. */
export async function leaveWaitingMessages(
  cluster: LocalCluster,
  sluice: Sluice,
  topic: string,
  moreEnv: Readonly<Record<string, string>> = {},
): Promise<WaitingMessages> {
  const env = { ...(cluster.env as Record<string, string>), ...moreEnv }
  async function command(...args: string[]): Promise<string> {
    const { code, output } = await runSluice(args, cluster.dataDirectory, env)
    expect([code, output]).toEqual([0, output])
    return output
  }

  await sluice.request('POST', '/topics', { topic_name: topic, replication_factor: 1 })
  expect(await command('produce', topic, 'far', '--delay', '30d', '--schedule-id', 'far')).toMatch(
    new RegExp(`^1 message is scheduled in ${topic}, for 20`),
  )
  await command('schedule', 'set', topic, 'yearly', 'tick', '--cron', '0 0 29 2 *')
  await sluice.publish(topic, 'cancelled', { delayMs: 1e9, scheduleId: 'gone' })
  await command('delayed', 'cancel', topic, 'gone')
  const fromSource = {
    producer_id: await sluice.createProducer(topic),
    topic_name: topic,
    source: { id: 'export', position: 1 },
    message: 'once',
  }
  await sluice.request('POST', '/producer/produce', fromSource)
  const before = await command('delayed', 'list', topic)
  expect(
    before
      .split('\n')
      .map((line) => line.split(/ +/).at(-1))
      .sort(),
  ).toEqual(['', 'far', 'tick', 'value'])

  return {
    async checkList() {
      expect(await command('delayed', 'list', topic)).toBe(before)
    },
    async checkUse() {
      expect(await sluice.request('POST', '/producer/produce', fromSource)).toMatchObject({
        duplicate: true,
        offset: 0,
      })
      await sluice.publish(topic, 'soon', { delayMs: 0, scheduleId: 'far' })
      await eventually(
        async () =>
          expect(await sluice.request('GET', `/topics/${topic}/messages`)).toMatchObject({
            messages: [{ message: 'once' }, { message: 'soon' }],
          }),
        WAIT_MS,
      )
      expect(await command('schedule', 'list', topic)).toContain('0 0 29 2 *')
    },
  }
}
