import { expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { JobCommands } from '../src/jobs/job-commands.js'

/** Retries a failed job in a cluster that rejects every status lookup after the first few. */
function retry(lookupsMax: number, isRetried: boolean): Promise<unknown> {
  let lookupCount = 0
  const commands = new JobCommands({
    jobDirectory: {
      owners: () =>
        Promise.resolve([{ consumer: { id: 1, leases: {} }, predecessors: [], isReplaced: false }]),
      locate: () => Promise.resolve({ kind: 'stored', partition: { groupId: 7 }, position: { offset: 0 } }),
    },
    partitions: {
      jobStatus: () =>
        ++lookupCount > lookupsMax
          ? Promise.reject(new BrokerError('OVERLOADED', 'too many requests', { outcome: 'no' }))
          : Promise.resolve([{ index: 0, job: { state: 'failed' } }]),
    },
    failedJobs: { areIndexed: true, retry: () => Promise.resolve(isRetried) },
  } as unknown as ConstructorParameters<typeof JobCommands>[0])
  return commands.retry(
    { topic: 't', id: { kind: 'stored' }, states: ['retrying', 'failed'] } as unknown as Parameters<
      JobCommands['retry']
    >[0],
    () => undefined,
  )
}

test.each([
  ['before the retry', 0, true, 'no'],
  ['after a retry that changed nothing', 1, false, 'no'],
  ['after the retry', 1, true, 'unknown'],
])('a lookup that is rejected %s has the right outcome', async (_when, lookupsMax, isRetried, outcome) => {
  await expect(retry(lookupsMax, isRetried)).rejects.toMatchObject({ code: 'OVERLOADED', outcome })
})
