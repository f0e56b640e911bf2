/** The section of the limits reference about the memory of responses. */
import { RESPONSE_ROOM } from '../../../libs/broker/dist/delivery/response-room.js'
import { RESPONSE_LIMITS } from '../../../libs/read-manager/dist/responses/response-budget.js'
import { DEFAULT_LIMITS } from '../../../libs/rpc/dist/index.js'
import { UNSENT_BUFFERS_MAX } from '../../../libs/rpc/dist/request-responder.js'
import { CLIENT_UNSENT_LIMITS, SMALL_RESPONSE_BYTES } from '../../../libs/service/dist/index.js'

const size = (bytes) => (bytes >= 2 ** 20 ? `${bytes / 2 ** 20} MiB` : `${bytes / 1024} KiB`)
const { softBytes, fullBytes, connectionBytes, bytesMax, stallMs } = CLIENT_UNSENT_LIMITS
const shrunk = `${size(RESPONSE_LIMITS.shrunkBytes)} or one batch`

export const RESPONSE_BUDGETS = `## Responses in memory

A read manager reserves memory before it reads messages, job lists or job data. Under load, a response can therefore have fewer messages
than requested, although more are available. A long poll holds no memory while it waits, and topics take turns. A request that has waited
for ${100 * RESPONSE_LIMITS.waitShare}% of \`SLUICE_CONSUME_TIMEOUT_MS\`, in addition to its \`wait_ms\`, fails with \`OVERLOADED\`, and has no effect.
\`sluice_queued_reads\` and \`sluice_unsent_response_bytes\` show the use.

| what | limit | beyond the limit |
| --- | --- | --- |
| Responses per read manager | ${size(RESPONSE_LIMITS.bytesMax)} | Requests wait. Before that, responses shrink to a share of the limit, and at least ${shrunk}. |
| Reads per read manager that expect at most ${size(SMALL_RESPONSE_BYTES)} | ${RESPONSE_LIMITS.smallCountMax} | Requests wait, but never for larger responses. |
| Unsent responses per load balancer, soft limit | ${size(softBytes)} | New responses shrink to ${shrunk}. Clients that stop reading for ${stallMs / 1000} seconds are disconnected, and their unsent messages are requeued without using an attempt. |
| Unsent responses per connection of the client library | ${size(connectionBytes)} | Its further consume requests wait. |
| Unsent responses per load balancer, with at most ${size(connectionBytes)} for each connection | ${size(fullBytes)} | Requests for messages above ${size(RESPONSE_LIMITS.smallMessageBytes)} wait. |
| Unsent responses per load balancer, hard limit | ${size(bytesMax)} | The connections of the address with the most unsent bytes are closed. |
| Unsent responses of a broker to one manager, soft limit | ${size(RESPONSE_ROOM.tightBytes)} | New responses shrink to ${size(RESPONSE_ROOM.shrunkBytes)} or one batch, and the broker pushes no messages. |
| Unsent responses of a broker to one manager, hard limit | ${size(UNSENT_BUFFERS_MAX * DEFAULT_LIMITS.writeBufferBytesMax)} | The request fails with \`OVERLOADED\`, and its messages are requeued. |`
