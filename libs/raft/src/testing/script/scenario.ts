import { toError } from '@sluice/foundation'
import { CommandLine } from './command-line.js'
import { ScenarioError } from './scenario-error.js'
import { ScriptWorld } from './script-world.js'
import { VIEW_COMMANDS } from './view-commands.js'
import { WORLD_COMMANDS } from './world-commands.js'

const RULE = '----'
const NOTHING = 'ok'
const QUIETLY = 'quietly '

/**
 * Runs a scenario, and returns its text with the actual output of the commands. The result equals the input if
 * every output is as expected. A scenario is a sequence of blocks that run on the same cluster:
 *
 *     # Comments, and empty lines.
 *     propose 1 x
 *     turn 1
 *     ----
 *     1 accepts 2/1
 *     1 writes term=1 vote=1 commit=1 [2/1 "x"]
 *
 * An output ends at an empty line, and `ok` stands for no output. The prefix `quietly` suppresses a command's
 * output. Each output line starts with the node that produced it, and messages are printed when they are sent:
 *
 *     1->2 APPEND term=2 prev=5/1 commit=4 [6/2 "x"]
 *
 * An entry is written as `index/term`. Writes are not durable until `persist`, and messages that need
 * durability are not sent until then. `stabilize` persists continuously.
 *
 * @throws ScenarioError for a command that cannot be executed, with its line number
 */
export function playScenario(text: string): string {
  const world = new ScriptWorld()
  const lines = text.split('\n')
  const played: string[] = []
  let commands: string[] = []
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i]!
    played.push(line)
    if (line === RULE) {
      const printed = commands.flatMap((one) => run(world, one, i + 1))
      played.push(...(printed.length > 0 ? printed : [NOTHING]))
      commands = []
      while (i + 1 < lines.length && lines[i + 1] !== '') i++
    } else if (line !== '' && !line.startsWith('#')) {
      commands.push(line)
    }
  }
  if (commands.length > 0)
    throw new ScenarioError(`the commands “${commands.join('; ')}” must be followed by a ${RULE} line`)
  return played.join('\n')
}

function run(world: ScriptWorld, text: string, lineNumber: number): readonly string[] {
  try {
    const isQuiet = text.startsWith(QUIETLY)
    const line = new CommandLine(isQuiet ? text.slice(QUIETLY.length) : text)
    const command = WORLD_COMMANDS.get(line.name) ?? VIEW_COMMANDS.get(line.name)
    if (command === undefined) throw new ScenarioError(`there is no command ${line.name}`)
    command(world, line)
    line.end()
    const printed = world.takeLines()
    return isQuiet ? [] : printed
  } catch (error) {
    throw new ScenarioError(
      `the command “${text}”, which ends before line ${lineNumber}, failed: ${toError(error).message}`,
      {
        cause: error,
      },
    )
  }
}
