import type { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'
import type { Violation } from '../../../workload/history.js'
import { storedRows } from './stored-rows.js'

export interface Episode {
  readonly sluice: Sluice
  readonly topic: string
  /** The two brokers that fail together. */
  readonly pair: readonly SimulatedBroker[]
  readonly intact: SimulatedBroker
}

interface Problem {
  readonly kind: string
  readonly severity: string
  readonly summary: string
  readonly detail: string
}

const CHECKS = [
  { path: '/verify/stored' },
  { path: '/verify/state' },
  { path: '/verify', from: 0 },
  { path: '/verify', from: 0, outcomes_of: 0 },
] as const
const GAP_MS = 300
const REPAIR_MS_MAX = 180_000

/** Compares a topic's replicas continuously, and checks that no repair loses a right row or blames the intact broker. */
export class RepairWatch {
  readonly #episode: Episode
  readonly #brokers: readonly SimulatedBroker[]
  readonly #rightRows: ReadonlySet<string>
  readonly #violations = new Map<string, string>()
  readonly #loops: Promise<unknown>
  #isOver = false

  /** Every row that is stored now counts as right. */
  constructor(episode: Episode) {
    this.#episode = episode
    this.#brokers = [...episode.pair, episode.intact]
    this.#rightRows = storedRows(this.#brokers, episode.topic)
    // A comparison can wait for a repair, so each has a loop of its own.
    const steps: (() => unknown)[] = [
      ...this.#comparisons(),
      () => this.#checkRows(),
      () => this.#openProblem(),
    ]
    this.#loops = Promise.all(
      steps.map(async (step) => {
        while (!this.#isOver) {
          await step()
          await delay(GAP_MS)
        }
      }),
    )
  }

  /** Waits until the replicas agree, and until each of the `repaired` ones has all right rows. */
  async end(repaired: readonly SimulatedBroker[]): Promise<readonly Violation[]> {
    const deadline = performance.now() + REPAIR_MS_MAX
    let fault: string | undefined
    do {
      await delay(GAP_MS)
      fault = repaired.map((broker) => this.#missingRow([broker])).find(Boolean)
      for (const compare of this.#comparisons()) fault ??= await compare()
      fault ??= await this.#openProblem()
    } while (fault !== undefined && performance.now() < deadline)
    if (fault !== undefined) this.#note('repair-never-ends', fault)
    this.#isOver = true
    await this.#loops
    this.#checkRows()
    return Array.from(this.#violations, ([check, detail]) => ({ check, detail }))
  }

  /** Each returns what keeps a partition's replicas from matching. */
  #comparisons(): readonly (() => Promise<string | undefined>)[] {
    const { topic } = this.#episode
    return [`${topic}.1`, `${topic}:scheduled.1`].flatMap((partition) =>
      CHECKS.map(({ path, ...fields }) => async () => {
        for (const { url } of this.#brokers) {
          const found = await post(url + path, { partition, ...fields }).catch(() => undefined)
          if (found === undefined) continue
          const differs = ['different', 'unchecked', 'damaged'].some(
            (field) => (found[field] ?? []).length > 0,
          )
          return differs ? `${path} of ${partition}: ${JSON.stringify(found)}` : undefined
        }
        return `no broker serves ${path} for ${partition}`
      }),
    )
  }

  #checkRows(): void {
    const missing = this.#missingRow(this.#brokers)
    if (missing !== undefined) this.#note('right-row-lost', missing)
  }

  #missingRow(brokers: readonly SimulatedBroker[]): string | undefined {
    const stored = storedRows(brokers, this.#episode.topic)
    const row = [...this.#rightRows].find((one) => !stored.has(one))
    return row && `missing on ${brokers.map(({ name }) => name).join(', ')}: ${row}`
  }

  async #openProblem(): Promise<string | undefined> {
    const { sluice, intact } = this.#episode
    const overview = await sluice.request('GET', '/overview').catch(() => undefined)
    if (overview === undefined) return 'health is unavailable'
    const problems = (overview['problems'] as readonly Problem[]).filter(({ kind }) =>
      ['replicas_differ', 'storage_damaged'].includes(kind),
    )
    const blame = new RegExp(`Check the disk and memory of brokers? (\\d+, )*${intact.id}\\b`)
    for (const { summary, detail } of problems)
      if (blame.test(detail)) this.#note('intact-replica-blamed', `${summary}. ${detail}`)
    return problems.find(({ severity, summary }) => severity === 'error' || summary.endsWith('is damaged'))
      ?.detail
  }

  #note(check: string, detail: string): void {
    if (!this.#violations.has(check)) this.#violations.set(check, detail)
  }
}

async function post(url: string, body: object): Promise<Record<string, unknown[] | undefined> | undefined> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
  const found = (await response.json()) as Record<string, unknown[]>
  return response.ok ? found : undefined
}
