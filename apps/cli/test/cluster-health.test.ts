import { expect, test } from '@jest/globals'
import { clusterHealth, type Problem } from '../src/commands/remote/cluster-health.js'
import { checkHealth } from '../src/commands/remote/doctor/check-health.js'

test('a cluster that does not respond is not healthy', async () => {
  const health = await clusterHealth({ request: () => Promise.reject(new Error('timed out')) })
  expect(health.verdict).toBe('unknown')
  expect(checkHealth(health, {}).unchecked).toHaveLength(1)
})

const inactive = (group: string) => ({ summary: `${group} is inactive`, detail: 'Start it.', group })
const INACTIVE: Problem = { kind: 'group_inactive', severity: 'error', ...inactive('a') }
const COMBINED: Problem = {
  kind: 'group_inactive',
  severity: 'error',
  summary: '5 groups are inactive',
  detail: 'a is inactive.',
  count: 5,
  instances: ['a', 'b', 'c'].map(inactive),
}
const FULL: Problem = { kind: 'disk_space', severity: 'error', summary: 'Full', detail: '', broker_id: 1 }

const checked = (problem: Problem, strict: boolean) =>
  checkHealth({ verdict: problem.severity, problems: [problem], unchecked: [] }, { strict })

test.each<[string, Problem, boolean, number]>([
  ['an inactive group is no fault', INACTIVE, false, 0],
  ['many inactive groups are no fault', COMBINED, false, 0],
  ['an inactive group is a fault with --strict', INACTIVE, true, 1],
  ['a warning is no fault with --strict', { ...INACTIVE, severity: 'warning' }, true, 0],
  ['a full disk is a fault', FULL, false, 1],
])('%s', (_name, problem, strict, faultCount) => {
  const { findings, warnings } = checked(problem, strict)
  expect(findings).toHaveLength(faultCount)
  expect(warnings).toHaveLength(1 - faultCount)
})

test('a combined row names its instances, and counts the rest', () => {
  expect(checked(COMBINED, true).findings).toMatchObject([
    { remedy: 'a is inactive. b is inactive. c is inactive. And 2 more.' },
  ])
})
