/** The section of the limits reference about what a process reports with `noteLimitReached()`. */
import { WAITERS_MAX } from '../../../libs/broker/dist/replica/end-waiters.js'
import { WATCHED_JOBS_MAX } from '../../../libs/broker/dist/replica/job-watchers.js'
import {
  CONNECTIONS_MAX as KAFKA_CONNECTIONS_MAX,
  REQUEST_BYTES_MAX,
} from '../../../libs/broker/dist/kafka/kafka-server.js'
import { LIMIT_REPORTED_MS } from '../../../libs/foundation/dist/index.js'
import { REQUESTS_MAX } from '../../../libs/load-balancer/dist/connection/client-connection.js'
import { CONNECTIONS_MAX } from '../../../libs/load-balancer/dist/connection/client-connections.js'
import { VERDICTS_MAX } from '../../../libs/load-balancer/dist/forwarding/request-limits.js'
import { STREAMS_MAX } from '../../../libs/load-balancer/dist/forwarding/stream-forwarder.js'
import { POLL_SLOTS_MAX } from '../../../libs/read-manager/dist/consume/poll-slots.js'
import { CALLS_MAX } from '../../../libs/read-manager/dist/jobs/job-polls.js'
import { DEFAULT_LIMITS } from '../../../libs/rpc/dist/index.js'
import { FILE_RESERVE } from '../../../libs/service/dist/clients/connection-budget.js'

const FAILS = 'The request fails with `OVERLOADED`.'

const REPLACES =
  'A new connection replaces an [idle or stalled one](../operating/monitoring.md#idle-and-stalled-clients), or is rejected.'

const ROWS = [
  [
    'connections',
    'Connections per process',
    `The limit of open files, less ${FILE_RESERVE.share * 100}% or at most ${FILE_RESERVE.filesMax.toLocaleString('en-US')}`,
    REPLACES,
  ],
  ['kafka_connections', 'Kafka connections per broker', KAFKA_CONNECTIONS_MAX, REPLACES],
  [
    'body_bytes',
    'Request bodies above 64 KiB per load balancer',
    '`LOAD_BALANCER_BODIES_BYTES_MAX`',
    'Stalled uploads are evicted. If there are none, the request fails with `OVERLOADED`.',
  ],
  [
    'kafka_request_bytes',
    'Kafka requests per broker',
    `${REQUEST_BYTES_MAX / 2 ** 20} MiB, and as much again behind a slow upload`,
    'Large requests wait, and stalled connections are closed.',
  ],
  [
    'open_requests',
    'Requests in flight per load balancer, without long polls',
    '`LOAD_BALANCER_CALLS_MAX`',
    FAILS,
  ],
  [
    'long_polls',
    'Long polls for messages per load balancer. An idle worker has one for each topic.',
    '`LOAD_BALANCER_POLLS_MAX`',
    FAILS,
  ],
  ['job_polls', 'Long polls for jobs per load balancer', '`LOAD_BALANCER_CALLS_MAX`', FAILS],
  ['verdict_requests', 'Requests for `GET /overview` per load balancer', VERDICTS_MAX, FAILS],
  ['open_streams', 'Streams per load balancer', STREAMS_MAX, FAILS],
  [
    'client_connections',
    'WebSocket connections of client libraries per load balancer',
    CONNECTIONS_MAX,
    'The client uses HTTP.',
  ],
  ['requests_per_connection', 'Requests in flight on one of them, without long polls', REQUESTS_MAX, FAILS],
  [
    'manager_connections',
    'HTTP connections to one manager, for each kind of request',
    '`LOAD_BALANCER_CONNECTIONS_MAX`',
    'The request waits.',
  ],
  ['job_lookups', 'Lookups of jobs in flight per read manager', CALLS_MAX, FAILS],
  [
    'partition_polls',
    'Long polls at partitions per read manager, which its waiting requests share',
    POLL_SLOTS_MAX,
    'The polls take turns, which delays messages by up to 20 seconds.',
  ],
  ['long_polls_per_partition', 'Long polls at one partition', WAITERS_MAX, FAILS],
  ['awaited_jobs_per_partition', 'Jobs of one partition that long polls wait for', WATCHED_JOBS_MAX, FAILS],
  [
    'rpc_requests',
    'Requests in flight from one process to another. Those that can wait get half.',
    DEFAULT_LIMITS.inFlightMax,
    FAILS,
  ],
  [
    'unsent_response_bytes',
    '[Unsent responses](#responses-in-memory) per load balancer',
    'See below',
    'Reads of large messages wait.',
  ],
  ['response_bytes', '[Responses](#responses-in-memory) per read manager', 'See below', FAILS],
  ['queued_requests', '[Queued requests](#queued-requests) per process', 'See below', FAILS],
]

export const PROCESS_LIMITS = `## Requests in flight

A process that reaches one of these limits reports the health problem \`limit_usage\` for ${LIMIT_REPORTED_MS / 1000} seconds, with the limit's name.
Waiting requests have limits of their own, so they do not block publishes, acks or the health verdict.

| name | what | limit | beyond the limit |
| --- | --- | --- | --- |
${ROWS.map(([name, what, max, beyond]) => `| \`${name}\` | ${what} | ${max.toLocaleString('en-US')} | ${beyond} |`).join('\n')}`
