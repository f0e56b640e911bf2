import type { SimulatedService } from '../../simulation/simulated-service.js'
import type { World } from '../../simulation/world/world.js'
import type { Violation } from '../../workload/history.js'

export interface ScenarioSettings {
  readonly seed: number
  readonly episodes: number
  /** Empty for all faults. */
  readonly faults: string
  /** The options and commands of the scenarios `swarm` and `queues`, separated by commas. By default, the seed decides. */
  readonly features?: string | undefined
  /** By default, the seed decides. */
  readonly brokers?: number | undefined
  /** The level at which the cluster of the scenario `chaos` starts. It is raised only if `faults` selects `level-raised`. */
  readonly featureLevel?: number | undefined
  /** The number of queues in the scenario `overload`. */
  readonly partitions?: number | undefined
  readonly mutant?: string | undefined
}

export interface ScenarioContext extends ScenarioSettings {
  /** Adds a line to the scenario's log. */
  readonly say: (text: string) => void
  /** Has the logs of a cluster's services saved if the seed fails. */
  readonly keepLogs: (cluster: { readonly services: readonly SimulatedService[] }) => void
}

export interface ScenarioResult {
  readonly violations: readonly Violation[]
  readonly episodes: number
  /** How often the events that the scenario should cover occurred. */
  readonly counts?: Readonly<Record<string, number>>
  /** The events that led to the violations. */
  readonly history?: readonly string[]
  /** The pairs of options and commands that this seed covered, and those that any seed can cover. */
  readonly pairs?: { readonly covered: readonly string[]; readonly valid: () => readonly string[] }
}

export type Scenario = (world: World, context: ScenarioContext) => Promise<ScenarioResult>
