/** The section of the limits reference about the admission of requests. */
import { ADMISSION_LIMITS } from '../../../libs/service/dist/open-admission.js'
import { WAITING_MAX } from '../../../libs/write-manager/dist/produce/placement-queue.js'

const count = (value) => value.toLocaleString('en-US')
const row = (what, valueOf, beyond) =>
  `| ${[what, ...Object.values(ADMISSION_LIMITS).map(valueOf), beyond].join(' | ')} |`

export const QUEUED_REQUESTS = `## Queued requests

Publishing, consuming, acks, lease extensions and health checks never wait in these queues, but a consume request can wait for [memory](#responses-in-memory). Every other request belongs to a _lane_: its
operation, access key and topic, or in a broker its operation and partition. Access keys take turns, and so do their lanes. A long poll does not count
as running. A request leaves the queue when its client disconnects. \`sluice_queued_requests\` and \`sluice_dropped_requests_total\` show the use.

A write manager prepares a large publish in slices, and queues the other publishes to its topic meanwhile. Beyond ${count(WAITING_MAX)} waiting messages, a
publish that would wait fails with \`OVERLOADED\`, and has no effect.

| what | load balancer | manager | broker | beyond the limit |
| --- | --- | --- | --- | --- |
${[
  row(
    'Running requests per lane',
    ({ lane: { min, max }, slowMs }) =>
      min === max ? count(max) : `${min} to ${count(max)}, fewer while they take over ${slowMs / 1000} s`,
    'Requests wait.',
  ),
  row('Running requests', ({ runningMax }) => count(runningMax), 'Each lane runs only its minimum.'),
  row(
    'Queued requests',
    ({ queuedMax }) => `${count(queuedMax)}, and at most half in one lane`,
    'The request fails with `OVERLOADED`, and has no effect.',
  ),
  row(
    'Time in the queue',
    ({ waitMsMax }) => `${waitMsMax / 1000} s`,
    'The request fails with `OVERLOADED`, and has no effect.',
  ),
].join('\n')}`
