import path from 'node:path'
import { reportGoal } from '../goal.js'
import { describeMachine, requireDisk, thisMachine } from '../machine.js'
import { checkWritable, print, progress, writeJson } from '../output.js'
import { THIS_CHECKOUT } from '../peers/checkout.js'
import { rabbitmq } from '../peers/servers/rabbitmq.js'
import { clusterOf } from '../peers/servers/sluice.js'
import type { SystemName } from '../peers/system.js'
import type { RunContext } from '../runner.js'
import { goalLine, goalsOf, roundLines, summaryLines } from '../tail/report.js'
import { type Round, runRound, type Subject } from '../tail/round.js'
import type { SideLoadName } from '../tail/side-load.js'

interface Flags {
  readonly rates: readonly number[]
  readonly seconds: number
  readonly warmUp: number
  readonly rounds: number
  readonly beside?: SideLoadName
  readonly rabbitmq: boolean
  readonly causes: boolean
  readonly baseline?: string
  readonly json?: string
}

export async function run(flags: Flags, context: RunContext): Promise<boolean> {
  const { seconds, warmUp: warmUpSeconds, json } = flags
  requireDisk()
  if (json !== undefined) checkWritable(json)
  const subjects = subjectsOf(flags)
  const machine = thisMachine()
  print(describeMachine(machine))
  const results: object[] = []
  for (const perSecond of flags.rates) {
    const plan = { perSecond, seconds, warmUpSeconds, beside: flags.beside }
    const all = new Map(subjects.map(([name]): [SystemName, Round[]] => [name, []]))
    for (let number = 1; number <= flags.rounds; number++)
      for (const [name, subject] of number % 2 === 1 ? subjects : subjects.toReversed()) {
        const title = `${name} at ${perSecond} jobs/s, round ${number}`
        progress(`\nRunning ${title}, for ${warmUpSeconds + seconds} s.`)
        const round = await runRound(subject, plan, context)
        all.get(name)!.push(round)
        print(`${title}: ${roundLines(round).join('\n')}`)
        results.push({ system: name, number, ...plan, ...round })
        if (json !== undefined) writeJson(json, { machine, results })
      }
    const goals = goalsOf(all, plan)
    print(['', `At ${perSecond} jobs/s:`, ...summaryLines(all), ...goals.map(goalLine)].join('\n'))
    reportGoal(goals.every(({ ratio, ratioMax }) => ratio <= ratioMax))
  }
  return true
}

function subjectsOf(flags: Flags): readonly (readonly [SystemName, Subject])[] {
  const cluster = (name: 'sluice' | 'baseline', checkout: string): [SystemName, Subject] => [
    name,
    { system: (env) => clusterOf(name, checkout, env), traced: flags.causes ? checkout : undefined },
  ]
  const subjects = [cluster('sluice', THIS_CHECKOUT)]
  if (flags.baseline !== undefined) subjects.unshift(cluster('baseline', path.resolve(flags.baseline)))
  if (!flags.rabbitmq || (flags.beside ?? 'bulk') !== 'bulk') return subjects
  rabbitmq.checkInstalled?.()
  return [...subjects, ['rabbitmq', { system: () => rabbitmq }]]
}
