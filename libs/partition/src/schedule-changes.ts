import type { PublishRound, ScheduledKey, ScheduledMessage, ScheduleEntry } from '@sluice/domain'

export interface IndexedMessage extends ScheduledMessage {
  /** The offset at which the message was first logged. */
  readonly sequence: number
}

/**
 * The net effect of consecutive entries of a schedule log on its index. Apply the fields in the order in which they are
 * declared here. The result does not depend on how the log is divided into runs of entries.
 */
export class ScheduleChanges {
  /** The messages that a round has begun to publish. They lose their names, so they can no longer be replaced or cancelled. */
  readonly publishing: ScheduledKey[] = []
  /** The names of the messages that were replaced or cancelled. */
  readonly removedNames = new Set<string>()
  /** The messages that are published, and the cancelled ones without a name. */
  readonly published: ScheduledKey[] = []
  /** The new messages by sequence. One that is already in the index stays unchanged. */
  readonly added = new Map<number, IndexedMessage>()
  /** The newest round, which may be incomplete. */
  round: PublishRound | undefined
  /** What `withdraw` has cancelled: messages of these entries, and the names of earlier ones. It changes no index. */
  readonly withdrawn = { added: [] as IndexedMessage[], names: [] as string[] }
  readonly #addedByName = new Map<string, number>()

  /** @param round the newest round before these entries */
  constructor(round: PublishRound | undefined) {
    this.round = round
  }

  apply(entry: ScheduleEntry, offset: number): void {
    if (entry.kind === 'round') this.#begin(entry.round)
    else if (entry.kind === 'cancel') this.#remove(entry.name)
    else if (entry.kind === 'remove') this.#markPublished(entry.key)
    else this.#add({ ...entry.message, sequence: entry.sequence ?? offset })
  }

  /** Applies a source's cancellation, which was logged without knowing its message. */
  withdraw(name: string): void {
    const message = this.added.get(this.#addedByName.get(name) ?? -1)
    if (message !== undefined) this.withdrawn.added.push(message)
    else if (!this.removedNames.has(name)) this.withdrawn.names.push(name)
    this.#remove(name)
  }

  #add(message: IndexedMessage): void {
    if (message.name !== undefined) {
      this.#remove(message.name)
      this.#addedByName.set(message.name, message.sequence)
    }
    this.added.set(message.sequence, message)
  }

  #remove(name: string): void {
    this.removedNames.add(name)
    this.added.delete(this.#addedByName.get(name) ?? -1)
    this.#addedByName.delete(name)
  }

  #markPublished(key: ScheduledKey): void {
    this.published.push(key)
    // The sequence can return under another name.
    const name = this.added.get(key[1])?.name
    if (name !== undefined) this.#addedByName.delete(name)
    this.added.delete(key[1])
  }

  #begin(round: PublishRound): void {
    // A round may repeat the previous one at a higher position.
    const repeated = new Set(round.keys.map(([, sequence]) => sequence))
    for (const key of this.round?.keys ?? []) if (!repeated.has(key[1])) this.#markPublished(key)
    for (const key of round.keys) {
      this.publishing.push(key)
      const message = this.added.get(key[1])
      if (message?.name === undefined) continue
      this.#addedByName.delete(message.name)
      this.added.set(message.sequence, { ...message, name: undefined })
    }
    this.round = round
  }
}

export function scheduledKeyOf({ dueAt, sequence }: IndexedMessage): ScheduledKey {
  return [dueAt, sequence]
}
