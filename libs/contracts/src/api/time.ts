import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { Count, DateTime, Flag, List, Nullable, Strict, Success, Text } from '../definition/response.js'

const Milliseconds = (description: string) => Type.Number({ description })

export const time = defineOperation({
  method: 'GET',
  path: '/time',
  servedBy: 'load-balancer',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Cluster',
  summary: 'Get clock status',
  description: 'Returns the NTP offset and the clock skew of every process in the cluster.',
  request: NO_FIELDS,
  response: Success({
    ntp: Flag(
      'Whether clocks are synchronised with NTP. It is `false` if `SLUICE_NTP_SERVERS` names no server.',
    ),
    skew_ms: Milliseconds('The largest difference between two clocks, in milliseconds.'),
    late_messages: Count(
      'Number of messages that were delivered out of order to consumers with `order: time` since the read managers started.',
    ),
    processes: List(
      Strict({
        process: Text('Name of the process, such as `broker 2`.'),
        offset_ms: Nullable(Milliseconds('The correction that the process adds to its system clock.')),
        round_trip_ms: Nullable(Milliseconds('Round-trip time to the NTP server.')),
        skew_ms: Nullable(Milliseconds("How far the corrected clock is ahead of the load balancer's clock.")),
        server: Nullable(Text('The NTP server that the offset was measured against.')),
        last_success: Nullable(DateTime('When the last successful NTP measurement was made.')),
        failure: Nullable(Text('Why the NTP measurement failed, or that the process does not respond.')),
      }),
      'The clock of each process.',
    ),
  }),
})
