import { PassThrough } from 'node:stream'
import { systemClock } from '@sluice/foundation'
import { Command } from 'commander'
import { addGroupCommands } from '../../../../../apps/cli/dist/commands/remote/group-commands.js'
import { Terminal } from '../../../../../apps/cli/dist/terminal/terminal.js'
import { currentGroups, type Group } from '../ledger.js'
import type { Swarm } from '../swarm.js'
import type { Action, Commands } from './command.js'
import { recordDeletion } from './groups.js'

/** The commands of `sluice group` that span topics. The CLI decides which groups they reach. */
export const CLI_COMMANDS: Commands = {
  pauseEverywhere(swarm, { group: { name } }) {
    const groups = namesakes(swarm, name)
    return (
      groups && {
        scope: { groups },
        run: () => runGroupCommand(swarm, 'pause', name),
        undo: () => resumption(swarm, name),
      }
    )
  },

  resumeEverywhere: (swarm, { group: { name } }) => namesakes(swarm, name) && resumption(swarm, name),

  deleteEverywhere(swarm, { group: { name } }) {
    const groups = namesakes(swarm, name)
    if (groups === undefined) return undefined
    return {
      scope: { groups },
      async run() {
        await runGroupCommand(swarm, 'delete', name)
        for (const group of groups)
          recordDeletion(
            swarm,
            swarm.topics.find((topic) => topic.name === group.topic)!,
            group,
          )
      },
    }
  },
}

/** Returns the groups with this name, if there are several and not all of them are replaced. */
function namesakes({ topics }: Swarm, name: string): readonly Group[] | undefined {
  const groups = topics.flatMap((topic) => topic.groups).filter((group) => group.name === name)
  return groups.length > 1 && topics.flatMap(currentGroups).some((group) => group.name === name)
    ? groups
    : undefined
}

function resumption(swarm: Swarm, name: string): Action {
  return {
    scope: { groups: swarm.topics.flatMap(currentGroups).filter((group) => group.name === name) },
    run: () => runGroupCommand(swarm, 'resume', name),
  }
}

async function runGroupCommand({ cluster, journal }: Swarm, verb: string, name: string): Promise<void> {
  const program = new Command().exitOverride()
  addGroupCommands(program, {
    env: {},
    say: () => undefined,
    guarded: (action) => action(),
    notes: new Terminal(new PassThrough(), systemClock, { colour: false }),
    process,
    clock: systemClock,
  })
  journal.add({}, `sluice group ${verb} ${name}`)
  await program.parseAsync(
    [
      'group',
      verb,
      name,
      ...(verb === 'delete' ? ['--all-topics', '--discard-jobs', '--force'] : []),
      '--json',
      '--url',
      cluster.url,
    ],
    { from: 'user' },
  )
}
