/**
 * The payloads that consumers exchange through JoinGroup and SyncGroup when the protocol type is `consumer`.
 * Newer versions only append fields, so the leading fields can be read whatever the version.
 */
import { compileTable } from './codec.js'
import { array, int16, int32, string, structs, type Struct, type Table } from './field.js'
import { ProtocolError } from './protocol-error.js'
import { REQUEST_LIMITS } from './request.js'
import { WireReader } from './wire-reader.js'

export interface TopicAssignment {
  readonly topic: string
  readonly partitions: readonly number[]
}

const readSubscription = payloadReader({ version: int16, topics: array(string) })
const readAssignment = payloadReader({
  version: int16,
  assignedPartitions: structs({ topic: string, partitions: array(int32) }),
})

/** Returns the topics in a member's JoinGroup metadata, or `undefined` if the bytes are not a subscription. */
export function subscribedTopics(metadata: Uint8Array): string[] | undefined {
  return readSubscription(metadata)?.topics.slice()
}

/** Returns the partitions in a member's SyncGroup assignment, or `undefined` if the bytes are not an assignment. */
export function assignedPartitions(assignment: Uint8Array): TopicAssignment[] | undefined {
  return readAssignment(assignment)?.assignedPartitions.slice()
}

function payloadReader<Fields extends Table>(
  table: Fields,
): (bytes: Uint8Array) => Struct<Fields> | undefined {
  const codec = compileTable(table, { version: 0, isFlexible: false })
  return (bytes) => {
    try {
      return codec.read(new WireReader(bytes, 0, REQUEST_LIMITS)) as Struct<Fields>
    } catch (error) {
      if (error instanceof ProtocolError) return undefined
      throw error
    }
  }
}
