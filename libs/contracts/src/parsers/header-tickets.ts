/** An outbox row stores its ticket in the name of a header whose value is null, and the relay sends that unchanged. */
const TICKET_HEADER = /^sluice\.ticket\.([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})$/

/** Returns the ticket in the headers of each message of a source, if any. The messages must have been validated. */
export function headerTicketsOf(messages: readonly unknown[]): readonly (string | undefined)[] {
  return messages.map((message) => {
    for (const name in (message as { readonly headers?: object } | null)?.headers) {
      const ticket = TICKET_HEADER.exec(name)?.[1]
      if (ticket !== undefined) return ticket
    }
    return undefined
  })
}
