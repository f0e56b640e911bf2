import { expect, test } from '@jest/globals'
import { mutatedSources } from '../src/chaos/mutant.js'
import { failureText, runCampaign, totalOf } from '../src/model/campaign.js'
import { MUTANTS } from '../src/model/mutants.js'

test('every message is handled, dead-lettered after its real attempts, or reported as skipped', async () => {
  const campaign = await runCampaign({ firstSeed: 1, seedCount: 200 })
  const failed = [...campaign.results].filter(([, { violations }]) => violations.length > 0)
  expect(failed.map(([seed, result]) => failureText(seed, result)).join('\n')).toBe('')
  expect(campaign.results.size).toBe(200)
  for (const count of ['deadLetterCount', 'skippedCount', 'lostCount'] as const)
    expect(totalOf(campaign, count)).toBeGreaterThan(0)
}, 600_000)

test.each(MUTANTS)('the mutant $id fits the built code', (mutant) => {
  const sources = [...mutatedSources(mutant).values()].join('\n')
  for (const { replace } of mutant.changes) expect(sources).toContain(replace)
})
