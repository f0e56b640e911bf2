import { relative } from 'node:path'
import Environment from './environment.js'

/** The globals that the simulation replaces, and of which Jest's sandbox has its own copies. */
const SIMULATED_GLOBALS = [
  'Date',
  'fetch',
  ...['Timeout', 'Interval', 'Immediate'].flatMap((timer) => [`set${timer}`, `clear${timer}`]),
]

/**
 * Runs the hooks and tests of a file in one simulated world. A file that calls `simulate()` with its own seeds opts out
 * with the docblock pragma `@own-worlds`.
 */
export default class SimulationEnvironment extends Environment {
  #seed = Number(process.env.SLUICE_TEST_SEED ?? '1')
  #file
  #hasOwnWorlds
  #world
  #isRunning = false

  constructor(config, context) {
    super(config, context)
    this.#file = relative(config.projectConfig.rootDir, context.testPath)
    this.#hasOwnWorlds = 'own-worlds' in context.docblockPragmas
  }

  async setup() {
    if (!Number.isSafeInteger(this.#seed))
      throw new Error(`SLUICE_TEST_SEED must be an integer, not "${process.env.SLUICE_TEST_SEED}".`)
    await super.setup()
    const { World } = await import('../../e2e/dist/simulation/world/world.js')
    // The first world replaces Node's API, which must happen before the test file imports it.
    this.#world = new World({ seed: this.#seed })
    if (this.#hasOwnWorlds) this.#world.close()
    for (const name of SIMULATED_GLOBALS)
      Object.defineProperty(this.global, name, { configurable: true, get: () => globalThis[name] })
    this.global.Math.random = () => Math.random()
  }

  handleTestEvent(event, state) {
    if (event.name === 'run_start') this.#wrapBlock(state.rootDescribeBlock)
    if (event.name === 'test_done' && event.test.errors.length > 0 && !this.#hasOwnWorlds) {
      // The tests of a file share their world, so only the whole file replays exactly.
      const message = `To replay: SLUICE_TEST_SEED=${this.#seed} npm run test:all -- ${this.#file}`
      event.test.errors.push({ message, stack: message })
    }
  }

  async teardown() {
    this.#world?.close()
    await super.teardown()
  }

  #wrapBlock({ hooks, children }) {
    for (const entry of [...hooks, ...children]) {
      const { fn } = entry
      if (entry.type === 'describeBlock') this.#wrapBlock(entry)
      else entry.fn = () => this.#run(fn)
    }
  }

  async #run(body) {
    if (this.#hasOwnWorlds) return body()
    if (this.#isRunning) this.#world.fail(new Error('An earlier test of this file timed out.'))
    this.#isRunning = true
    return this.#world.run(() => body()).finally(() => (this.#isRunning = false))
  }
}
