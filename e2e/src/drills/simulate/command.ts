import { Command, Option } from 'commander'
import { ALL_FAULT_KINDS, parseFaultKinds } from '../chaos/fault.js'
import { parseBrokers, parseCount, parseDuration, parseFeatureLevel, parsePositive } from '../command-line.js'
import { QUEUE_FEATURES } from '../queues/scenario.js'
import { parseMachineFaults } from '../scenarios/degraded/machine-faults.js'
import { parseLoads } from '../scenarios/overload/loads.js'
import { DEFAULT_PARTITIONS } from '../scenarios/overload/scenario.js'
import { SWARM_FEATURES } from '../swarm/scenario.js'
import { type CampaignSettings, runCampaign } from './campaign.js'
import { huntMutants, rerunWithMutant } from './mutant-hunt.js'
import { MUTANT_VARIABLE } from './mutants.js'
import { type ScenarioName, SCENARIOS } from './scenarios.js'

interface Flags extends CampaignSettings {
  readonly mutants?: true | string
}

const FEATURES: Partial<Record<ScenarioName, readonly string[]>> = {
  swarm: SWARM_FEATURES,
  queues: QUEUE_FEATURES,
}

export const simulateCommand = new Command('simulate')
  .description(
    'check every guarantee under random faults, in a simulated cluster that a seed replays exactly',
  )
  .addOption(
    new Option('--scenario <name>', 'what to simulate').choices(Object.keys(SCENARIOS)).default('chaos'),
  )
  .option('--seed <number>', 'the first seed', parseCount, 1)
  .option('--seeds <count>', 'number of seeds (default: 1, or unlimited with --minutes)', parsePositive)
  .option('--minutes <number>', 'start no seed after this much real time', parseDuration)
  .option('--episodes <count>', 'episodes of faults for each seed', parsePositive, 20)
  .addOption(
    new Option(
      '--faults <list>',
      'fault kinds, prefixes or families from `chaos --list`, or those of `degraded`; with the scenario overload, the loads waiters, reads, burst, flood and failover',
    ).default('', 'all'),
  )
  .option(
    '--features <list>',
    'with the scenarios swarm and queues, use only these options and commands (default: the seed decides)',
  )
  .option('--brokers <count>', '3 or 5 (default: the seed decides)', parseBrokers)
  .option(
    '--feature-level <level>',
    'with the scenario chaos, stay at this feature level unless --faults selects level-raised (default: the seed decides)',
    parseFeatureLevel,
  )
  .option(
    '--partitions <count>',
    `with the scenario overload, the number of queues, each with a waiting worker (default: ${DEFAULT_PARTITIONS})`,
    parsePositive,
  )
  .option('--trace <file>', 'write every event to this file, and save the logs of passing seeds too')
  .option('--coverage <file>', 'with the scenario swarm, accumulate the covered pairs in this file')
  .option('--mutant <id>', 'inject a known bug')
  .addOption(
    new Option(
      '--mutants [ids]',
      'expect a check to catch each known bug, or those in a comma-separated list',
    ).conflicts([
      'scenario',
      'seed',
      'seeds',
      'minutes',
      'episodes',
      'faults',
      'features',
      'brokers',
      'featureLevel',
      'partitions',
      'trace',
      'mutant',
    ]),
  )
  .action(async (flags: Flags) => {
    process.exitCode = await run(flags)
  })

async function run(flags: Flags): Promise<number> {
  const { faults, mutant, mutants } = flags
  if (flags.scenario === 'degraded') {
    parseMachineFaults(faults)
    if (flags.brokers === 5)
      simulateCommand.error('error: the scenario degraded has three brokers; remove --brokers')
  } else if (flags.scenario === 'overload') parseLoads(faults)
  else if (['chaos', 'transactions', 'backups', 'days'].includes(flags.scenario))
    parseFaultKinds(faults, ALL_FAULT_KINDS)
  else if (faults !== '')
    simulateCommand.error(`error: the scenario ${flags.scenario} chooses its own faults; remove --faults`)
  if (flags.coverage !== undefined && flags.scenario !== 'swarm')
    simulateCommand.error('error: only the scenario swarm covers pairs; remove --coverage')
  if (flags.featureLevel !== undefined && flags.scenario !== 'chaos')
    simulateCommand.error('error: only the scenario chaos takes a feature level; remove --feature-level')
  if (flags.partitions !== undefined && flags.scenario !== 'overload')
    simulateCommand.error(
      'error: only the scenario overload takes a number of partitions; remove --partitions',
    )
  const known = FEATURES[flags.scenario] ?? []
  if (flags.features !== undefined && known.length === 0)
    simulateCommand.error('error: only the scenarios swarm and queues have features; remove --features')
  const unknown = flags.features?.split(',').find((feature) => !known.includes(feature))
  if (unknown !== undefined)
    simulateCommand.error(`error: unknown feature "${unknown}"; known: ${known.join(', ')}`)
  if (mutants !== undefined)
    return (await huntMutants(mutants === true ? undefined : mutants.split(','))) ? 0 : 1
  if (mutant !== undefined && mutant !== process.env[MUTANT_VARIABLE]) return rerunWithMutant(mutant)
  return (await runCampaign(flags)) ? 0 : 1
}
