import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { inspect } from 'node:util'
import type { SimulatedService } from '../../simulation/simulated-service.js'
import { stateDifferences } from '../../simulation/state-differences.js'
import { World } from '../../simulation/world/world.js'
import type { ScenarioContext, ScenarioResult, ScenarioSettings } from './scenario.js'
import { type ScenarioName, SCENARIOS } from './scenarios.js'

export interface SeedSettings extends ScenarioSettings {
  readonly scenario: ScenarioName
}

export interface SeedResult extends ScenarioResult {
  readonly digest: string
  readonly events: number
  readonly logs: readonly Pick<SimulatedService, 'name' | 'logs'>[]
}

/** The virtual time after which a seed counts as stuck. */
const BASE_LIMIT_MS = 3_600_000
const EPISODE_LIMIT_MS = 60_000
/** See `libs/client/src/invariant.ts`. */
const CLIENT_INVARIANTS = 'sluice:invariant'

/** Runs a scenario in a new world. An error in the scenario or in one of its clients is a violation, and so is Node's warning of a listener leak. */
export async function runSeed(settings: SeedSettings, onTrace?: (line: string) => void): Promise<SeedResult> {
  const { scenario, seed, episodes } = settings
  const world = new World({ seed, onTrace, limitMs: BASE_LIMIT_MS + episodes * EPISODE_LIMIT_MS })
  const lines: string[] = []
  const clusters: Parameters<ScenarioContext['keepLogs']>[0][] = []
  const context: ScenarioContext = {
    ...settings,
    say: (text) =>
      lines.push(`${new Date().toISOString()} ${(performance.now() / 1000).toFixed(3)} s  ${text}`),
    keepLogs: (cluster) => clusters.push(cluster),
  }
  const violated: unknown[] = []
  const onViolation = (error: unknown): void => void (violated[0] ??= error)
  subscribe(CLIENT_INVARIANTS, onViolation)
  const leaks: Error[] = []
  const onWarning = (warning: Error): void => {
    if (warning.name === 'MaxListenersExceededWarning') leaks[0] ??= warning
  }
  process.on('warning', onWarning)
  const result = await world
    .run(async (): Promise<ScenarioResult> => {
      const played = await SCENARIOS[scenario](world, context)
      if (played.violations.length > 0) return played
      const { violations, comparedCount } = await stateDifferences(
        clusters.flatMap(({ services }) => services),
      )
      return { ...played, violations, counts: { ...played.counts, 'compared Raft groups': comparedCount } }
    })
    .catch((error: unknown) => ({
      episodes: 0,
      violations: [{ check: 'uncaught-error', detail: inspect(error) }],
    }))
  unsubscribe(CLIENT_INVARIANTS, onViolation)
  process.off('warning', onWarning)
  world.close()
  const violations = [
    ...result.violations,
    ...violated.map((error) => ({ check: 'client-invariant', detail: inspect(error) })),
    ...leaks.map(({ stack = '' }) => ({ check: 'listener-leak', detail: stack })),
  ]
  const logs = [{ name: 'scenario', logs: lines }, ...clusters.flatMap(({ services }) => services)]
  return { ...result, violations, digest: world.digest, events: world.events, logs }
}

/** Returns the arguments of `npm run drill --` that replay a seed. */
export function replayArguments({
  scenario,
  seed,
  episodes,
  faults,
  features,
  brokers,
  featureLevel,
  partitions,
  mutant,
}: SeedSettings): string[] {
  const flags = Object.entries({
    scenario,
    seed,
    episodes,
    faults,
    features,
    brokers,
    'feature-level': featureLevel,
    partitions,
    mutant,
  })
  return [
    'simulate',
    ...flags.flatMap(([name, value = '']) => (value === '' ? [] : [`--${name}`, String(value)])),
  ]
}
