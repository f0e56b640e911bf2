import { InvariantError, SerialQueue, toError } from '@sluice/foundation'
import type { RaftGroupId } from '../core/types.js'
import {
  SnapshotBusyError,
  SnapshotClosedError,
  SnapshotCorruptError,
  SnapshotTooLargeError,
} from './errors.js'
import { SnapshotRejection } from './frame.js'
import type { IncomingSnapshot } from './incoming-snapshot.js'
import type { ContentSource } from './snapshot-content.js'
import type { ReceptionKey } from './reception.js'
import type { ReceiverAction } from './snapshot-receiver.js'
import type { SnapshotStore } from './snapshot-store.js'

type FileAction = Exclude<ReceiverAction, { readonly kind: 'send' }>

/** Always called asynchronously. */
interface IncomingFilesHandlers {
  opened(key: ReceptionKey, offset: number): void
  written(key: ReceptionKey, offset: number): void
  finished(key: ReceptionKey, source: ContentSource): void
  failed(key: ReceptionKey, reason: SnapshotRejection, error: Error): void
  /** Reports a bug, which is fatal. */
  broken(error: Error): void
}

/** Executes the file operations for snapshots that are being received, one at a time for each group. */
export class IncomingFiles {
  readonly #store: SnapshotStore
  readonly #handlers: IncomingFilesHandlers
  readonly #fileChanges = new SerialQueue<RaftGroupId>({ startsAtOnce: true })
  readonly #open = new Map<ReceptionKey, IncomingSnapshot>()

  constructor(store: SnapshotStore, handlers: IncomingFilesHandlers) {
    this.#store = store
    this.#handlers = handlers
  }

  carryOut(action: FileAction): void {
    const group = action.kind === 'open' ? action.offer.group : action.group
    void this.#fileChanges.runFor(group, async () => {
      try {
        await this.#do(action)
      } catch (error) {
        this.#handlers.broken(toError(error))
      }
    })
  }

  idle(): Promise<void> {
    return this.#fileChanges.idle()
  }

  async #do(action: FileAction): Promise<void> {
    const { key } = action
    let report: () => void
    try {
      report = await this.#result(action)
    } catch (error) {
      if (error instanceof InvariantError) throw error
      this.#open.delete(key)
      report = () => this.#handlers.failed(key, rejectionFor(error), toError(error))
    }
    report()
  }

  async #result(action: FileAction): Promise<() => void> {
    const { key } = action
    if (action.kind === 'open') {
      const { group, uuid, meta, content } = action.offer
      const opened = await this.#store.receive(group, uuid, meta, content)
      this.#open.set(key, opened)
      return () => this.#handlers.opened(key, opened.receivedBytes)
    }
    const incoming = this.#open.get(key)
    // The transfer failed earlier, and that failure was already reported.
    if (incoming === undefined) return () => undefined
    switch (action.kind) {
      case 'write':
        await incoming.write(action.offset, action.data)
        return () => this.#handlers.written(key, incoming.receivedBytes)
      case 'finish': {
        const source = await incoming.finish()
        this.#open.delete(key)
        return () => this.#handlers.finished(key, source)
      }
      case 'end':
        this.#open.delete(key)
        await (action.keep ? incoming.suspend() : incoming.abort())
        return () => undefined
    }
  }
}

function rejectionFor(error: unknown): SnapshotRejection {
  if (error instanceof SnapshotBusyError || error instanceof SnapshotClosedError)
    return SnapshotRejection.BUSY
  if (error instanceof SnapshotTooLargeError) return SnapshotRejection.TOO_LARGE
  if (error instanceof SnapshotCorruptError) return SnapshotRejection.DAMAGED
  return SnapshotRejection.STORAGE
}
