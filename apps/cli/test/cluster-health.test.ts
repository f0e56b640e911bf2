import { expect, test } from '@jest/globals'
import { clusterHealth } from '../src/commands/remote/cluster-health.js'
import { checkHealth } from '../src/commands/remote/doctor/check-health.js'

test.each<[string, () => Promise<Record<string, unknown>>, string]>([
  ['does not respond', () => Promise.reject(new Error('timed out')), 'unknown'],
  ['runs version 0.4.0', () => Promise.resolve({ problems: [] }), 'unknown'],
  [
    'runs version 0.4.0 and has an error',
    () => Promise.resolve({ problems: [{ severity: 'error' }] }),
    'error',
  ],
])('a cluster that %s is not healthy', async (_name, request, verdict) => {
  const health = await clusterHealth({ request })
  expect(health.verdict).toBe(verdict)
  expect(checkHealth(health).unchecked).toHaveLength(1)
})
