import { systemClock } from './clock.js'
import { onAbort } from './on-abort.js'

/** Waits `ms` milliseconds; rejects with the signal's reason when it aborts first. Any number of waits may share a signal. */
export function delay(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason as Error)
      return
    }
    const timer = systemClock.setTimeout(() => {
      stopListening()
      resolve()
    }, ms)
    const stopListening = onAbort(signal, () => {
      systemClock.clearTimeout(timer)
      reject(signal?.reason as Error)
    })
  })
}
