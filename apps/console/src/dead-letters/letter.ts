import type { Message } from '../responses.js'
import { idOf } from '../messages/browse.js'

const PREFIX = 'dead-letter-'

/** A message of a dead-letter topic, with the facts in its dead-letter headers. */
export interface Letter {
  readonly id: string
  readonly message: Message
  readonly group: string | undefined
  /** The name of the group, or a label for a consumer that has none. */
  readonly consumer: string
  readonly error: string
  /** The error of the last attempt, if the job has expired since. */
  readonly lastError: string | undefined
  readonly stack: string | undefined
  readonly attempts: string | undefined
  /** The time of the last delivery, in milliseconds since the epoch. */
  readonly deliveredAt: number | undefined
  /** The place of the original message. Undefined if this message is not a dead letter. */
  readonly origin: { readonly topic: string; readonly partition: string; readonly offset: string } | undefined
  /** The headers that the producer set. */
  readonly headers: readonly (readonly [name: string, value: string])[]
}

export function isDeadLetter({ headers = {} }: Message): boolean {
  return `${PREFIX}partition` in headers
}

/** Producers can set them too, so any of them may be missing or malformed. */
export function letterOf(message: Message): Letter {
  const headers: Readonly<Record<string, string>> = message.headers ?? {}
  const fact = (name: string): string | undefined => headers[`${PREFIX}${name}`]
  const deliveredAt = Date.parse(fact('delivered-at')?.split(',').at(-1) ?? '')
  const [id, partition] = [fact('consumer'), fact('partition')]
  return {
    id: idOf(message),
    message,
    group: fact('group'),
    consumer: fact('group') ?? (id === undefined ? 'no consumer' : `consumer ${id}`),
    error:
      fact('error') ??
      (partition === undefined ? 'This message is not a dead letter.' : 'No error was recorded.'),
    lastError: fact('last-error'),
    stack: fact('stack'),
    attempts: fact('deliveries'),
    deliveredAt: Number.isNaN(deliveredAt) ? undefined : deliveredAt,
    origin:
      partition === undefined
        ? undefined
        : { topic: fact('topic') ?? '', partition, offset: fact('offset') ?? '' },
    headers: Object.entries(headers).filter(([name]) => !name.startsWith(PREFIX)),
  }
}

export function byError(
  letters: readonly Letter[],
): readonly (readonly [error: string, letters: readonly Letter[]])[] {
  const groups = new Map<string, Letter[]>()
  for (const letter of letters) {
    const group = groups.get(letter.error)
    if (group === undefined) groups.set(letter.error, [letter])
    else group.push(letter)
  }
  return [...groups].sort(([, a], [, b]) => b.length - a.length)
}

export function consumersOf(letters: readonly Letter[]): readonly string[] {
  return [...new Set(letters.map(({ consumer }) => consumer))].sort()
}
