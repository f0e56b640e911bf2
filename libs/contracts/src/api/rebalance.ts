import Type from 'typebox'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Flag, List, Positive, Strict, Success } from '../definition/response.js'
import { BOOLEAN, integer } from '../definition/value-types.js'
import { mergedFields } from '../request-fields.js'
import { planTotals, replicaMove } from './shared/rebalance-plan.js'

export interface RebalanceRequest {
  readonly dryRun: boolean
  readonly movesAtOnce: number | undefined
  readonly moveTimeoutMs: number | undefined
}

export const rebalance = defineOperation({
  method: 'POST',
  path: '/rebalance',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'none',
  tag: 'Cluster',
  summary: 'Start a rebalance',
  description:
    'Starts a plan of replica moves that spreads replicas and leaders evenly over the brokers. Only one plan runs at a time. The fields can also be sent as a JSON body.',
  request: validated(
    {
      query: {
        dry_run: withDefault(BOOLEAN, false, 'Returns the plan without starting it.'),
        moves_at_once: optional(
          integer({ min: 1, max: 64 }),
          'Maximum number of concurrent replica moves, whatever their size. By default, 4 large partitions move at a time, or up to 256 small ones.',
        ),
        move_timeout_ms: optional(
          integer({ min: 1000, max: 86_400_000 }),
          'The timeout of a move in milliseconds, in addition to an allowance for the bytes that it copies. A move that times out is rolled back. The default is 120000.',
        ),
      },
      input: ({ query, body }) => mergedFields(query, body),
    },
    (values): RebalanceRequest => ({
      dryRun: values.dry_run,
      movesAtOnce: values.moves_at_once,
      moveTimeoutMs: values.move_timeout_ms,
    }),
  ),
  response: Success({
    rebalance_id: Type.Optional(Positive('Id of the plan. Absent in a dry run.')),
    dry_run: Flag('Whether this was a dry run.'),
    ...planTotals,
    moves: List(Strict(replicaMove), 'The first 1,000 moves.'),
  }),
  example: { query: { dry_run: true } },
  errors: ['PLAN_RUNNING'],
})
