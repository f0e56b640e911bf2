import { createHash } from 'node:crypto'
import { z } from 'zod'

const id = z.string()
/** The acting account, identified by the offset of its registration. A new account with the same name gets a new id. */
const account = z.int()

const commandSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('R'), id, username: z.string(), passwordHash: z.string() }),
  z.object({ type: z.literal('M'), id, account, recipient: z.string(), message: z.string() }),
  z.object({ type: z.literal('D'), id, account, number: z.int() }),
  z.object({ type: z.literal('U'), id, account }),
  z.object({ type: z.literal('W'), id, account, sender: z.string(), upTo: z.int() }),
  // A login, a log-off and a new view count in the TCP protocol.
  z.object({ type: z.literal(['L', 'O']), id, account, address: z.string() }),
  z.object({ type: z.literal('V'), id, account, viewCount: z.int() }),
])

/**
 * The events in the topic. An event is a command that may still be rejected: its outcome depends on the events before
 * it, and every server computes the same outcome. The events that release 0.3.0 stored have no `version`.
 */
export const chatEventSchema = commandSchema.and(z.object({ version: z.literal(2).optional() }))
export type ChatEvent = z.infer<typeof chatEventSchema>

/**
 * Returns the key by which retries are deduplicated. It covers the account, the request id and the content, because
 * clients choose the ids: two users may pick the same one, and one user may reuse it for a different request.
 */
export function dedupKeyOf(event: ChatEvent): string {
  // Parsing drops `version`, and puts the fields in a fixed order.
  const command = JSON.stringify(commandSchema.parse(event))
  return createHash('sha256').update(command).digest('base64')
}
