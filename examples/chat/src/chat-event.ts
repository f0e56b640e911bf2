import { z } from 'zod'

const id = z.string()
/** The acting account, identified by the offset of its registration. A new account with the same name gets a new id. */
const account = z.int()

/**
 * The events in the topic. An event is a command that may still be rejected: its outcome depends on the events before
 * it, and every server computes the same outcome.
 */
export const chatEventSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('R'), id, username: z.string(), passwordHash: z.string() }),
  z.object({ type: z.literal('M'), id, account, recipient: z.string(), message: z.string() }),
  z.object({ type: z.literal('D'), id, account, number: z.int() }),
  z.object({ type: z.literal('U'), id, account }),
  z.object({ type: z.literal('W'), id, account, sender: z.string(), upTo: z.int() }),
])
export type ChatEvent = z.infer<typeof chatEventSchema>
