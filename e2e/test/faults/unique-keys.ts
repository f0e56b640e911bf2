import { expect } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import type { Ended } from '../../src/harness/command.js'

export const TOPIC = 'unique'
export const KEYS = Array.from({ length: 200 }, (_, n) => String(100 + n))
const FAR = ['produce', TOPIC, 'far', '--delay', '1h', '--dedup-key', 'far', '--dedup-until', 'finished']

type Command = (...args: string[]) => Promise<Ended>

interface UniqueJobs {
  /** Checks that each key is taken and each job is findable, until the last job is released exactly once. */
  readonly check: (sluice: Sluice, command: Command) => Promise<void>
}

export const stateOf = async (sluice: Sluice, dedupKey: string): Promise<string> =>
  (await sluice.job({ topic: TOPIC, dedupKey }).status()).state

const publishKeys = (sluice: Sluice) =>
  Promise.all(
    KEYS.map((dedupKey, n) =>
      sluice.publish(TOPIC, dedupKey, { dedupKey, dedupUntil: 'finished', delayMs: 10 * n }),
    ),
  )

/** Creates the topic, with a group and a unique job that is delayed for an hour. */
export async function createUniqueTopic(sluice: Sluice, command: Command): Promise<void> {
  await sluice.createTopic(TOPIC, { partitions: 3 })
  await sluice.request('POST', '/consumer/register', { topic: TOPIC, group: 'workers', ack: 'each' })
  expect(await command(...FAR)).toMatchObject({ code: 0 })
}

/** Publishes unique jobs that become due over the next two seconds. */
export async function publishUniqueJobs(publisher: Sluice): Promise<UniqueJobs> {
  const originals = await publishKeys(publisher)
  return {
    async check(sluice, command) {
      for (let isDone = false; !isDone;) {
        const [receipts, states] = await Promise.all([
          publishKeys(sluice),
          Promise.all([
            ...KEYS.map((key) => stateOf(sluice, key)),
            ...originals.map(async (receipt) => (await sluice.job(receipt).status()).state),
          ]),
        ])
        expect(receipts.filter(({ duplicate }) => duplicate !== true)).toEqual([])
        expect(states.filter((state) => state !== 'delayed' && state !== 'waiting')).toEqual([])
        isDone = !states.includes('delayed')
      }
      expect((await command(...FAR)).output).toContain('Duplicates skipped: 1.')
      expect(await stateOf(sluice, 'far')).toBe('delayed')
      const texts: string[] = []
      for await (const { text } of sluice.subscribe(TOPIC, { follow: false })) texts.push(text)
      expect(texts.sort()).toEqual(KEYS)
    },
  }
}
