import { onAbort } from '@sluice/foundation'

/**
 * Waits for the promise, or rejects when the signal is aborted. Aborting does not cancel the underlying work.
 * @throws the promise's error, or the signal's reason
 */
export function awaitUnless(promise: Promise<unknown>, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal?.reason as Error)
    if (signal?.aborted === true) {
      abort()
      return
    }
    const stopListening = onAbort(signal, abort)
    promise.then(() => resolve(), reject).finally(stopListening)
  })
}
