import { Command } from 'commander'
import { conclude, parseCount, say } from '../command-line.js'
import { runRequests } from './run-requests.js'

export const requestsCommand = new Command('requests')
  .description(
    'check the responses to generated requests against the OpenAPI document, and that none has status 500',
  )
  .option('--requests <count>', 'number of generated requests', parseCount, 10_000)
  .option('--seed <number>', 'random seed (default: from the clock)', parseCount)
  .action(async ({ requests, seed = Date.now() % 1_000_000 }: { requests: number; seed?: number }) => {
    console.log(`npm run drill -- requests --requests ${requests} --seed ${seed}`)
    const { responses, failedExamples, neverDone, sent, slowestMs, faults } = await runRequests({
      requests,
      seed,
      say,
    })
    for (const [response, count] of [...responses].toSorted()) console.log(`${response}: ${count}`)
    console.log(`${sent} requests, the slowest took ${Math.round(slowestMs)} ms`)
    console.log(`the example failed: ${Object.keys(failedExamples).join(', ')}`)
    console.log(`no generated request succeeded: ${neverDone.join(', ')}`)
    conclude(faults)
  })
