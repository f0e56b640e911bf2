import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { PlanResponse } from './shared/rebalance-plan.js'

export const cancelRebalance = defineOperation({
  method: 'DELETE',
  path: '/rebalance',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'client-only',
  tag: 'Cluster',
  summary: 'Cancel a rebalance',
  description: 'Cancels the running plan of replica moves. Moves that are in progress are rolled back.',
  request: NO_FIELDS,
  response: PlanResponse,
  errors: ['PLAN_NOT_FOUND'],
})
