import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
import { bankCommand } from './bank/command.js'
import { bullmqCommand } from './bullmq/command.js'
import { chaosCommand } from './chaos/command.js'
import { clusterChangeCommand } from './cluster-change.js'
import { damageCommand } from './damage/command.js'
import { failoverCommand } from './failover/command.js'
import { gapsCommand } from './gaps/command.js'
import { killLeaderCommand } from './kill-leader.js'
import { killManagersCommand } from './kill-managers.js'
import { leaderLossCommand } from './leader-loss.js'
import { leavingCommand } from './leaving-readers.js'
import { modelCommand } from './model/command.js'
import { replacementCommand } from './replacement/command.js'
import { requestsCommand } from './requests/command.js'
import { restartsCommand } from './restarts.js'
import { scaleCommand } from './scale/command.js'
import { simulateCommand } from './simulate/command.js'
import { workersCommand } from './workers.js'

const hostsCommand = new Command('hosts')
  .description('lose one of three simulated hosts, then restore a backup; needs Linux and root')
  .action(() => {
    const script = fileURLToPath(new URL('../../hosts/drill.sh', import.meta.url))
    const { status, error } = spawnSync(script, { stdio: 'inherit' })
    if (error !== undefined) throw error
    process.exitCode = status ?? 1
  })

export const program = new Command('npm run drill --')
  .description(
    'Runs a drill on a temporary cluster. Exits with 1 if a check fails, and with 2 if the drill cannot finish. In both cases it keeps the logs, and prints their directory.',
  )
  .exitOverride()
for (const command of [
  chaosCommand,
  restartsCommand,
  simulateCommand,
  modelCommand,
  bankCommand,
  bullmqCommand,
  damageCommand,
  gapsCommand,
  failoverCommand,
  scaleCommand,
  requestsCommand,
  hostsCommand,
  killLeaderCommand,
  killManagersCommand,
  leaderLossCommand,
  clusterChangeCommand,
  replacementCommand,
  workersCommand,
  leavingCommand,
])
  program.addCommand(command.exitOverride())
