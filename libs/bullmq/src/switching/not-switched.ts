import type { BackendFactory } from 'bullmq'
import { type Copy, defaultsToRedis, loadedCopies } from './copies.js'

/** Marks Sluice's backends. It is a registered symbol, because a process can load this package in both formats. */
export const IS_SLUICE = Symbol.for('sluice.bullmq.backend')

export const USE_PRELOAD = 'Start Node with NODE_OPTIONS="--require sluice/bullmq/register".'

export function warnNotSwitched(message: string): void {
  process.emitWarning(message, { type: 'SluiceWarning', code: 'SLUICE_BULLMQ_NOT_SWITCHED' })
}

export function tooOld({ folder }: Copy): string {
  return `The BullMQ in ${folder} is older than version 6, so it can use only Redis. Upgrade it, or the dependency that installs it.`
}

/**
 * Warns of the queues that `setDefaultBackendFactory(factory)` leaves on Redis: those that exist already, and those of other
 * copies of BullMQ. An application that passes the factory to single queues has chosen to mix backends, and gets no warning.
 */
export function checkManualSwitch(factory: BackendFactory): void {
  const copies = loadedCopies()
  // The caller sets the default only after the factory has been returned.
  queueMicrotask(() => {
    const switched = copies.find(({ registry }) => registry?.getDefaultBackendFactory() === factory)
    if (switched === undefined) return
    if (switched.hasConnected)
      warnNotSwitched(
        `A queue or worker was created before the switch to Sluice, and stays on Redis. Imported modules run before the code that imports them. ${USE_PRELOAD}`,
      )
    for (const copy of copies.filter(({ registry }) => defaultsToRedis(registry)))
      warnNotSwitched(
        copy.registry === undefined
          ? tooOld(copy)
          : `The BullMQ in ${copy.folder} is a separate copy, which stays on Redis. ${USE_PRELOAD}`,
      )
  })
}
