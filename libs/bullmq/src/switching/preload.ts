import type { BackendFactory } from 'bullmq'
import type { BullmqInstance } from './construction.js'
import { type BackendRegistry, type Copy, defaultsToRedis, loadedCopies } from './copies.js'
import { IS_SLUICE, tooOld, USE_PRELOAD, warnNotSwitched } from './not-switched.js'

const PRELOAD_PATH = /bullmq[\\/](commonjs[\\/])?register\b/

/**
 * Switches each copy of BullMQ once, normally when it is loaded. After each constructor, it checks which
 * backend the instance really has, so that a queue which the switch has missed causes a warning, whatever the reason.
 */
export class Preload {
  readonly #factory: BackendFactory
  readonly #switched = new WeakSet<BackendRegistry>()
  /** The copy of each class that has been instantiated, or undefined if the class is not in Node's module cache. */
  readonly #copies = new WeakMap<object, Copy | undefined>()
  /** The causes that have been reported. Each warns once, because an application can have thousands of queues. */
  readonly #reported = new Set<string>()

  constructor(factory: BackendFactory) {
    this.#factory = factory
  }

  /** Sets a copy's default backend. One that the application has set stays, because it can be a Sluice client with options. */
  switch(registry: BackendRegistry): void {
    this.#switched.add(registry)
    if (defaultsToRedis(registry)) registry.setDefaultBackendFactory(this.#factory)
  }

  /**
   * Schedules the check of an instance whose constructor has just begun, and switches its copy if a custom loader has bypassed
   * the preload's hook. That is in time for BullMQ 6.9, but 6.2 has already read the default for this instance.
   */
  watch(instance: BullmqInstance): void {
    const type = instance.constructor
    if (!this.#copies.has(type))
      this.#copies.set(
        type,
        loadedCopies().find((one) => one.owns(instance)),
      )
    const copy = this.#copies.get(type)
    const isLate = copy?.registry !== undefined && !this.#switched.has(copy.registry)
    if (isLate) this.switch(copy.registry)
    queueMicrotask(() => this.#check(instance, causeOf(copy, isLate)))
  }

  /** @param cause the explanation to give if the instance does not use Sluice */
  #check(instance: BullmqInstance, cause: string): void {
    const store = instance.backend ?? instance.connection
    // An instance whose constructor has thrown has neither a backend nor a connection.
    if (store === undefined) return
    const subject = instance.name === undefined ? 'A FlowProducer' : `The queue "${instance.name}"`
    if (!(IS_SLUICE in store)) this.#report(`${subject} does not use Sluice.`, cause)
    else if (instance.childPool !== undefined && !isSandboxPreloaded(instance))
      this.#report(
        `${subject} has a sandboxed processor whose own queues can stay on Redis.`,
        `${USE_PRELOAD} Keep that variable in the "env" of workerForkOptions or workerThreadsOptions.`,
      )
  }

  #report(problem: string, cause: string): void {
    if (this.#reported.has(cause)) return
    this.#reported.add(cause)
    warnNotSwitched(`${problem} ${cause}`)
  }
}

function causeOf(copy: Copy | undefined, isLate: boolean): string {
  if (copy === undefined)
    return 'Its BullMQ is bundled, or loaded by a test runner, so sluice/bullmq/register cannot reach it. Exclude bullmq from the bundle, or use sluiceBackend().'
  if (copy.registry === undefined) return tooOld(copy)
  if (isLate)
    return `A custom loader has hidden the BullMQ in ${copy.folder} from sluice/bullmq/register. Upgrade BullMQ, or use sluiceBackend().`
  return `The application has given the BullMQ in ${copy.folder} another backend factory. Remove that factory to use Sluice.`
}

/** Returns whether a worker's processes or threads get the preload. Their options can replace the inherited flags and variables. */
function isSandboxPreloaded({ opts }: BullmqInstance): boolean {
  const { env, execArgv = process.execArgv } =
    (opts?.useWorkerThreads === true ? opts.workerThreadsOptions : opts?.workerForkOptions) ?? {}
  // The `env` of a thread can also be the symbol SHARE_ENV.
  const variables = typeof env === 'object' ? (Object(env) as NodeJS.ProcessEnv) : process.env
  return [...execArgv, variables['NODE_OPTIONS'] ?? ''].some((flags) => PRELOAD_PATH.test(flags))
}
