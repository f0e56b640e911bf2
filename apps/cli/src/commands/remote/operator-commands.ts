import type { Command } from 'commander'
import { addBrokerCommands } from './broker-commands.js'
import { addClientCommands } from './client-commands.js'
import { addDoctorCommand } from './doctor-command.js'
import { addEventsCommand } from './events-command.js'
import { addFeatureLevelCommand } from './feature-level-command.js'
import { addHealthCommand } from './health-command.js'
import type { OperatorContext } from './operator-context.js'
import { addRebalanceCommand } from './rebalance-command.js'
import { addTransactionCommands } from './transaction-commands.js'
import { addWatchCommand } from './watch-command.js'
import { addWhyCommand } from './why-command.js'

export function addOperatorCommands(program: Command, broker: Command, context: OperatorContext): void {
  addBrokerCommands(broker, context)
  addRebalanceCommand(program, context)
  addFeatureLevelCommand(program, context)
  addEventsCommand(program, context)
  addHealthCommand(program, context)
  addClientCommands(program, context)
  addTransactionCommands(program, context)
  addWatchCommand(program, context)
  addWhyCommand(program, context)
  addDoctorCommand(program, context)
}
