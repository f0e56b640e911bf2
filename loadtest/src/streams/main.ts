import { messageOf, systemClock } from '@sluice/foundation'
import { Command } from 'commander'
import { parseWhole } from '../behind/options.js'
import { runStreams } from './run.js'

const program = new Command('loadtest:streams')
  .description(
    'Starts a cluster, opens streams on one topic with one consumer each, and publishes at a steady rate. Reports the end-to-end latency from publish to delivery. Exits with 1 if a stream missed a message.',
  )
  .option('--streams <number>', 'number of concurrent streams', parseWhole(1, 10_000), 1000)
  .option('--rate <number>', 'publish rate in msg/s', parseWhole(1, 10_000), 50)
  .option(
    '--seconds <number>',
    'how long to publish, including five seconds of warm-up',
    parseWhole(6, 3600),
    15,
  )

try {
  const options = program.parse().opts<{ streams: number; rate: number; seconds: number }>()
  const { sent, incomplete, p50Ms, p99Ms, maxMs } = await runStreams({ ...options, clock: systemClock })
  process.stdout.write(
    `${options.streams} streams, ${sent} messages: p50 ${p50Ms} ms, p99 ${p99Ms} ms, longest ${maxMs} ms\n` +
      (incomplete === 0
        ? 'passed: every stream received every message\n'
        : `FAILED: ${incomplete} streams did not receive every message\n`),
  )
  process.exitCode = incomplete === 0 ? 0 : 1
} catch (error) {
  process.stderr.write(`The benchmark was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
}
