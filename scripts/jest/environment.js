import { runInContext } from 'node:vm'
import { TestEnvironment } from 'jest-environment-node'
import { measureCpuTime } from './cpu-time.js'
import { shareCompiledDependencies } from './shared-scripts.js'

shareCompiledDependencies()

/** Built-in globals that hot loops use, and that neither tests nor fake timers replace. */
const GLOBALS = [
  'Array',
  'ArrayBuffer',
  'BigInt',
  'Boolean',
  'Buffer',
  'DataView',
  'Error',
  'JSON',
  'Map',
  'Math',
  'Number',
  'Object',
  'Promise',
  'Reflect',
  'Set',
  'String',
  'Symbol',
  'Float64Array',
  'Int32Array',
  'Uint8Array',
  'Uint16Array',
  'Uint32Array',
]

/** The classes that tests and built modules pass to each other, and check with `instanceof`. */
const SHARED_CLASSES = [Error, AggregateError, RangeError, SyntaxError, TypeError, Map, Set]

/**
 * In Jest's VM context, every access to a global such as `Math` calls into Node's C++ code. This environment redeclares
 * the hot ones as constants, which removes that cost.
 */
export default class Environment extends TestEnvironment {
  #reportCpuTime

  constructor(config, context) {
    super(config, context)
    this.#reportCpuTime = measureCpuTime(context.testPath)
    // Jest's teardown would clear the properties of a global's value, but leaves getters alone.
    const share = (name, value) =>
      Object.defineProperty(this.global, name, { configurable: true, get: () => value })
    share('importNatively', (url) => import(url))
    if (config.projectConfig.testEnvironmentOptions.sharesClasses)
      for (const shared of SHARED_CLASSES) share(shared.name, shared)
    runInContext(`const { ${GLOBALS.join(', ')} } = globalThis`, this.context)
  }

  async teardown() {
    await super.teardown()
    this.#reportCpuTime()
  }
}
