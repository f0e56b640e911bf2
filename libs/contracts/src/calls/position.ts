import { BinaryReader, BinaryWriter } from './binary.js'
import type { OffsetsAnswer } from './offsets.js'

/** The position of a consumer in a partition. */
export interface PositionAnswer extends OffsetsAnswer {
  /** Number of messages that are undelivered, or were requeued because their response reached no client. */
  readonly unread: number
  /** False while the partition's leader rejects all publishing, for example because its disk is full. */
  readonly takesMessages: boolean
}

export function encodePositionAnswer(answer: PositionAnswer): Uint8Array {
  return new BinaryWriter(40)
    .natural(answer.logStart)
    .natural(answer.end)
    .natural(answer.cursor)
    .natural(answer.unread)
    .natural(answer.takesMessages ? 1 : 0).bytes
}

export function decodePositionAnswer(bytes: Uint8Array): PositionAnswer {
  const reader = new BinaryReader(bytes)
  const answer = {
    logStart: reader.natural(),
    end: reader.natural(),
    cursor: reader.natural(),
    unread: reader.natural(),
    takesMessages: reader.natural() === 1,
  }
  reader.end()
  return answer
}
