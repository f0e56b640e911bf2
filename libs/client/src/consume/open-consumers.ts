import { onAbort } from '../on-abort.js'
import type { ClusterRequests } from '../requests/cluster-requests.js'
import { SluiceError } from '../sluice-error.js'
import { Consumer, type ConsumerParts } from './consumer.js'
import { endsWithin } from './ends-within.js'
import type { AroundHandler } from './handler/handler-hook.js'
import type { ConsumerOptions } from './options.js'
import type { OutcomeCallbacks } from './settle/outcome-hooks.js'
import { register } from './registration/registration.js'

export interface OpenRequest extends Omit<ConsumerParts, 'onSkipped' | 'jobOptions'> {
  /** Identifies the worker for `closeWorker`. */
  readonly worker?: object
  readonly topic: string
  readonly otherTopics?: readonly string[]
  readonly options: ConsumerOptions &
    ConsumerParts['jobOptions'] & { readonly signal?: AbortSignal | undefined }
}

interface Hooks extends OutcomeCallbacks {
  readonly aroundHandler?: AroundHandler | undefined
}

interface Entry {
  readonly kind: OpenRequest['kind']
  readonly worker: object | undefined
  readonly stopping: AbortController
  /** Resolves with undefined if the registration fails. */
  readonly consumer: Promise<Consumer | undefined>
}

/**
 * How long `close()` without a timeout waits for the body of a `subscribe()` loop. The wait needs a limit, because a
 * body that awaits `close()` itself, or an abandoned iterator, would never finish. The limit is below the 5 s that test
 * frameworks give a hook.
 */
const LOOP_WAIT_MS = 4000

/** Tracks the workers and `subscribe()` loops of one client, from their registration until they have closed. */
export class OpenConsumers {
  readonly aroundHandler: AroundHandler | undefined
  /** The client's `onCompleted` and `onFailed`, or undefined if it has neither. */
  readonly outcomeCallbacks: OutcomeCallbacks | undefined
  readonly #requests: ClusterRequests
  readonly #timeoutMs: number
  readonly #entries = new Set<Entry>()
  readonly #closedWorkers = new WeakSet<object>()
  #isClosing = false

  constructor(requests: ClusterRequests, timeoutMs: number, hooks: Hooks) {
    this.aroundHandler = hooks.aroundHandler
    this.outcomeCallbacks = (hooks.onCompleted ?? hooks.onFailed) === undefined ? undefined : hooks
    this.#requests = requests
    this.#timeoutMs = timeoutMs
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** True when `close` was called, and no handler, hook or loop body can run any more. */
  get isClosed(): boolean {
    return this.#isClosing && this.#entries.size === 0
  }

  /**
   * Registers a consumer with the cluster. The caller has to close it.
   * @returns undefined if the client or the worker was closed, or the user's signal aborted, before the registration completed
   * @throws SluiceError
   */
  async open({
    kind,
    worker,
    topic,
    otherTopics,
    options,
    ...parts
  }: OpenRequest): Promise<Consumer | undefined> {
    if (this.#isClosing || (worker !== undefined && this.#closedWorkers.has(worker))) return undefined
    const stopping = new AbortController()
    const { signal } = stopping
    const unlisten = options.signal && onAbort(options.signal, () => stopping.abort())
    const opening = register(
      { requests: this.#requests, timeoutMs: this.#timeoutMs, topic, otherTopics, options },
      signal,
    ).then(
      (registration) =>
        new Consumer(registration, {
          ...parts,
          kind,
          onSkipped: options.onSkipped,
          jobOptions: options,
        }),
    )
    const entry = { kind, worker, stopping, consumer: opening.catch(() => undefined) }
    const remove = (): void => {
      unlisten?.()
      this.#entries.delete(entry)
    }
    this.#entries.add(entry)
    try {
      const consumer = await opening
      onAbort(signal, () => consumer.stop())
      void consumer.closed.then(remove)
      return consumer
    } catch (error) {
      remove()
      if (signal.aborted) return undefined
      throw error
    }
  }

  /**
   * Stops all consumers, and waits for their running handlers and loop bodies. After `timeoutMs`, the unfinished
   * messages use a stall or an attempt, unless user code releases them.
   */
  async close(timeoutMs: number | undefined): Promise<void> {
    this.#isClosing = true
    await Promise.all(Array.from(this.#entries, (entry) => closeEntry(entry, timeoutMs)))
  }

  /** Like `close`, for the consumers of one worker, including those that it has not opened yet. */
  async closeWorker(worker: object, timeoutMs: number | undefined): Promise<void> {
    this.#closedWorkers.add(worker)
    const own = [...this.#entries].filter((entry) => entry.worker === worker)
    await Promise.all(own.map((entry) => closeEntry(entry, timeoutMs)))
  }
}

async function closeEntry(entry: Entry, timeoutMs: number | undefined): Promise<void> {
  entry.stopping.abort()
  const consumer = await entry.consumer
  if (consumer === undefined) return
  consumer.stopAwaitingCallingHook()
  const waitMs = timeoutMs ?? (entry.kind === 'loop' ? LOOP_WAIT_MS : Number.POSITIVE_INFINITY)
  if (await endsWithin(consumer.closed, waitMs)) return
  // Without a timeout the loop is not aborted. It keeps its message, and acknowledges it if it ever continues.
  if (timeoutMs === undefined) return consumer.flush()
  const text = `The handler was still running ${timeoutMs} ms after close() was called.`
  await consumer.abort(new SluiceError('CLOSED', text, { retriable: false, outcome: 'no' }))
}
