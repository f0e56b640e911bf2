import { reportGoal } from '../goal.js'
import { print, progress } from '../output.js'
import { Payloads } from '../peers/client/payloads.js'
import type { RunContext } from '../runner.js'
import { measureDisk } from '../storage/disk-usage.js'
import { markdownTable } from '../table.js'

const SIZES = [1000, 10_000, 100_000]
const BATCHED_IN_FLIGHT = 64
const RATIO_MAX = 0.55
/** Smaller single messages are compressed only when they are joined, after three days. */
const SINGLE_BYTES_MIN = 2000
/** Publishing one message at a time is slow. */
const SINGLE_COUNT_MAX = 4000

interface Flags {
  readonly megabytes: number
  readonly messageBytes?: number
  readonly port?: number
}

export async function run(
  { megabytes, messageBytes, port }: Flags,
  { signal }: RunContext,
): Promise<boolean> {
  const rows: string[][] = []
  for (const bytes of messageBytes === undefined ? SIZES : [messageBytes]) {
    const payloads = new Payloads(bytes)
    for (const inFlight of [BATCHED_IN_FLIGHT, 1]) {
      const name = `${bytes / 1000} kB, ${inFlight} in flight`
      const count = Math.min(
        Math.ceil((megabytes * 1e6) / bytes),
        inFlight === 1 ? SINGLE_COUNT_MAX : Infinity,
      )
      const { before, after, cpuMsPerMb } = await measureDisk(
        { count, inFlight, port, bodyOf: (sequence) => payloads.bodyOf(sequence) },
        signal,
      )
      progress(`${name}: ${after.ratio.toFixed(3)}`)
      if (inFlight > 1 || bytes >= SINGLE_BYTES_MIN) reportGoal(after.ratio <= RATIO_MAX)
      rows.push([
        name,
        ...[before.ratio, after.ratio].map((ratio) => ratio.toFixed(3)),
        ...[before.readMbPerSecond, after.readMbPerSecond, cpuMsPerMb].map((value) => value.toFixed(0)),
      ])
    }
  }
  const headings = ['messages', 'disk per byte, new', 'older', 'backlog MB/s, new', 'older', 'CPU ms per MB']
  print(markdownTable({ headings, rows }))
  print(`The goal for older messages is ${RATIO_MAX}. Single messages of 1 kB wait for joining instead.`)
  return true
}
