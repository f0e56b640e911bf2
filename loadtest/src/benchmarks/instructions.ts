import { readFileSync } from 'node:fs'
import { count } from '../instructions/count.js'
import type { Round, WorkloadName } from '../instructions/protocol.js'
import { sourceLines, summaryLines } from '../instructions/report.js'
import { checkWritable, print, progress, writeJson } from '../output.js'
import { THIS_CHECKOUT } from '../peers/checkout.js'
import { findProgram, foldersOf } from '../peers/servers/find-program.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly workloads: readonly WorkloadName[]
  readonly valgrind: boolean
  readonly top: number
  readonly checkout?: string
  readonly json?: string
  readonly compare?: string
}

export async function run(flags: Flags, { signal }: RunContext): Promise<boolean> {
  const { workloads, checkout = THIS_CHECKOUT, json, compare, top } = flags
  const valgrind = flags.valgrind ? findProgram('valgrind', foldersOf(process.env['PATH'])) : undefined
  const earlier = compare === undefined ? [] : (JSON.parse(readFileSync(compare, 'utf8')) as Round[])
  if (json !== undefined) checkWritable(json)
  const rounds = await count({ checkout, workloads, signal })
  if (valgrind !== undefined) {
    progress('Counting instructions under Valgrind …')
    const counted = await count({ checkout, workloads, signal, valgrind })
    for (const [index, { counts }] of counted.entries()) Object.assign(rounds[index]!.counts, counts)
  }
  if (json !== undefined) writeJson(json, rounds)
  if (top > 0) print(rounds.flatMap((round) => sourceLines(round, top)).join('\n'))
  print(summaryLines(rounds, earlier).join('\n'))
  return true
}
