import { SluiceError } from '../../sluice-error.js'
import { UNMATCHED } from './batch-results.js'
import type { Delivery } from '../held/delivery.js'
import type { Batch } from '../held/held-deliveries.js'
import type { Message } from '../message.js'

/**
 * Wraps each attempt at a message, for logs, metrics and tracing. `run()` calls the handler once, in the async context of its
 * caller. It resolves with the handler's result if the message is acknowledged, and otherwise rejects with the reason.
 */
export type AroundHandler = (message: Message, run: () => Promise<unknown>) => unknown

export interface HookParts {
  readonly hook: AroundHandler
  /** Calls the handler, and settles each message. It never rejects. */
  readonly handle: (batch: Batch) => Promise<void>
  /** Limits the time that the hooks take before or after the handler. Returns a function that stops the timeout. */
  readonly startTimeout: () => () => void
  readonly fail: (delivery: Delivery, error: unknown) => void
  readonly release: (delivery: Delivery) => void
  /** Called with an error that a hook throws after it has called `run()`. Such an error does not fail the attempt. */
  readonly onError: (error: SluiceError) => void
}

/**
 * Calls `aroundHandler` (the hook) for each message of a batch. The handler is called after every hook has called
 * `run()` or has ended. Only `parts.handle` acknowledges a message, so a hook cannot complete a job. It never rejects.
 */
export async function handleWithHook(batch: Batch, parts: HookParts): Promise<void> {
  const stopTimeout = parts.startTimeout()
  let undecidedCount = batch.length
  let onDecided!: () => void
  const decided = new Promise<void>((resolve) => (onDecided = resolve))
  let handled: Promise<void> | undefined
  const handle = async (): Promise<void> => {
    await decided
    stopTimeout()
    for (const delivery of batch) if (delivery.followsFailure) parts.release(delivery)
    const running = batch.filter(({ state }) => state === 'running')
    for (const delivery of running) {
      delivery.isAckDeferred = false
      delivery.result = undefined
    }
    if (running.length > 0) await parts.handle(running.length === batch.length ? batch : running)
  }
  const decide = (): void => {
    if (--undecidedCount === 0) onDecided()
  }
  const hooks = batch.map((delivery) => callHook(delivery, parts, decide, () => (handled ??= handle())))
  await decided
  stopTimeout()
  await handled
  const stopLastTimeout = parts.startTimeout()
  await Promise.all(hooks)
  stopLastTimeout()
}

/**
 * Calls the hook for one message, and fails the attempt if the hook ends without calling `run()`.
 * @param decide called once, when the hook has called `run()` or has ended without that call
 */
async function callHook(
  delivery: Delivery,
  { hook, fail, onError }: HookParts,
  decide: () => void,
  handle: () => Promise<void>,
): Promise<void> {
  const { message } = delivery
  const abandoned = new Promise<void>((resolve) => (delivery.onAbandoned = resolve))
  let isDecided = false as boolean
  let outcome: Promise<unknown> | undefined
  const run = (): Promise<unknown> => {
    if (outcome !== undefined) return outcome
    outcome = (isDecided ? Promise.resolve() : Promise.race([handle(), abandoned])).then(() =>
      outcomeOf(delivery),
    )
    // The rejection is marked as handled, so that a hook that does not await `run()` cannot crash the process.
    outcome.catch(() => undefined)
    if (!isDecided) decide()
    isDecided = true
    return outcome
  }
  delivery.isAckDeferred = true
  try {
    await hook(message, run)
    if (!isDecided && delivery.state === 'running')
      throw hookFailed(`aroundHandler returned without calling run() for job ${message.jobId}.`)
  } catch (error) {
    if (!isDecided) fail(delivery, error)
    else if (delivery.thrown === undefined || error !== delivery.thrown.error)
      onError(
        hookFailed(`aroundHandler threw after run() for job ${message.jobId}, which is not affected.`, error),
      )
  }
  if (!isDecided) decide()
  isDecided = true
}

/** Returns the handler's result. @throws the reason why the attempt did not complete the job */
function outcomeOf(delivery: Delivery): unknown {
  const { state, returned } = delivery
  if (state !== 'acked') delivery.thrown ??= { error: delivery.cancellation ?? notAcknowledged(delivery) }
  if (delivery.thrown !== undefined) throw delivery.thrown.error
  return returned === UNMATCHED ? undefined : returned
}

export function notAcknowledged({ state, message }: Delivery): SluiceError {
  const details = { retriable: false, outcome: 'no' } as const
  return state === 'released'
    ? new SluiceError('RELEASED', `Job ${message.jobId} was released, which uses no attempt.`, details)
    : new SluiceError('NACKED', `Job ${message.jobId} was nacked.`, details)
}

export function hookFailed(text: string, cause?: unknown): SluiceError {
  return new SluiceError('HOOK_FAILED', text, { retriable: false, outcome: 'no', cause })
}
