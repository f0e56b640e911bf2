import { Command } from 'commander'
import { parsePositive } from '../command-line.js'
import { failureText, runCampaign, totalOf } from './campaign.js'
import { huntMutants } from './mutant-hunt.js'

interface Flags {
  readonly seeds: number
  readonly seed: number
  readonly concurrency: number
  readonly failFast?: true
  readonly mutants?: true
}

const PROGRESS_SEEDS = 500

export const modelCommand = new Command('model')
  .description('check delivery to workers under random application behaviour')
  .option('--seeds <count>', 'number of scenarios', parsePositive, 300)
  .option('--seed <number>', 'the first seed', parsePositive, 1)
  .option('--concurrency <count>', 'scenarios that run at the same time', parsePositive, 24)
  .option('--fail-fast', 'start no further scenario after a failure')
  .option('--mutants', 'inject known bugs in turn, and expect a check to catch each')
  .action(async (flags: Flags) => {
    process.exitCode = await run(flags)
  })

async function run({
  seeds: seedCount,
  seed: firstSeed,
  concurrency,
  failFast,
  mutants,
}: Flags): Promise<number> {
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort())
  if (mutants) {
    const args = [`--seeds=${seedCount}`, `--seed=${firstSeed}`, `--concurrency=${concurrency}`]
    return (await huntMutants(args, stop.signal)) ? 0 : 1
  }
  const startedAt = performance.now()
  let doneCount = 0
  let failedCount = 0
  const campaign = await runCampaign({
    firstSeed,
    seedCount,
    concurrency,
    signal: stop.signal,
    onResult: (seed, result) => {
      if (++doneCount % PROGRESS_SEEDS === 0) console.log(`${doneCount} of ${seedCount} seeds`)
      if (result.violations.length === 0) return
      failedCount++
      console.log(failureText(seed, result))
      if (failFast) stop.abort()
    },
  })
  console.log(
    `${failedCount} of ${doneCount} seeds failed in ${Math.round((performance.now() - startedAt) / 1000)} s: ` +
      `${totalOf(campaign, 'attemptCount')} attempts, ${totalOf(campaign, 'deadLetterCount')} dead letters, ` +
      `${totalOf(campaign, 'skippedCount')} skipped, ${totalOf(campaign, 'lostCount')} deliveries lost to faults, ` +
      `${totalOf(campaign, 'resultCount')} results, ${totalOf(campaign, 'cancelledCount')} cancelled jobs, ` +
      `${campaign.deliveryCounts.connection} deliveries over WebSocket and ${campaign.deliveryCounts.http} over HTTP, ` +
      `${campaign.stallCount} stalls of this machine (longest ${Math.round(campaign.longestStallMs)} ms)`,
  )
  const counts = ['deadLetterCount', 'skippedCount', 'lostCount', 'resultCount', 'cancelledCount'] as const
  const missing: string[] = seedCount < 100 ? [] : counts.filter((count) => totalOf(campaign, count) === 0)
  for (const [transport, count] of Object.entries(campaign.deliveryCounts))
    if (count === 0 && seedCount >= 10) missing.push(`deliveryCounts.${transport}`)
  if (missing.length > 0) console.log(`The scenarios tested too little: ${missing.join(' and ')} is 0.`)
  return failedCount === 0 && doneCount === seedCount && missing.length === 0 ? 0 : 1
}
