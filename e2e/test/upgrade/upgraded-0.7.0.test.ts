import { expect } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { describeUpgrade, HOUR_MS, type Scenario, WAIT_MS } from './upgrade-suite.js'

const LATE = { expiresAt: Date.UTC(2001, 0) }
const KEYS = ['late', 'in time', 'delayed']

const expiredJobs: Scenario = async ({ cluster, sluice: old }) => {
  const stores = (values: readonly string[]) =>
    eventually(async () => {
      const query = "SELECT value FROM messages WHERE topic LIKE 'codes%' ORDER BY topic, message_offset"
      expect(await cluster.query(1, query)).toEqual([...values, ...values].map((value) => ({ value })))
    }, WAIT_MS)
  await old.createTopic('codes', { partitions: 1, retentionAckedMs: 1 })
  const failing = old.work('codes', { maxDeliveries: 1, onError: () => undefined }, () => {
    throw new Error('expired')
  })
  await old.publish('codes', 'failed')
  await stores(['failed'])
  await old.publish('codes', 'late', LATE)
  await stores(['failed', 'late'])
  await failing.close()

  return async ({ sluice }) => {
    await sluice.request('PATCH', '/groups/workers', { expired_retention_ms: 1000 })
    await stores(['failed'])
  }
}

async function isDuplicate(sluice: Sluice, dedupKey: string, options: object = {}): Promise<boolean> {
  const { duplicate } = await sluice.publish('logins', 'code', {
    ...options,
    dedupKey,
    dedupUntil: 'finished',
  })
  return duplicate === true
}

const lateUniqueJobs: Scenario = async ({ sluice: old }) => {
  await isDuplicate(old, 'late', LATE)
  await isDuplicate(old, 'in time', { expiresInMs: HOUR_MS })
  await isDuplicate(old, 'delayed', { ...LATE, delayMs: HOUR_MS })
  for (const key of KEYS) expect(await isDuplicate(old, key)).toBe(true)

  return async ({ sluice }) => {
    const duplicates = () => Promise.all(KEYS.map((key) => isDuplicate(sluice, key)))
    expect(await duplicates()).toEqual([false, true, false])
    expect(await duplicates()).toEqual([true, true, true])
    expect((await sluice.request('GET', '/topics/logins/scheduled'))['messages']).toHaveLength(1)
  }
}

describeUpgrade(
  '0.7.0',
  {},
  {
    'retention deletes the jobs that it has expired, but not its failures': expiredJobs,
    'its late unique jobs free their keys, also the delayed ones': lateUniqueJobs,
  },
)
