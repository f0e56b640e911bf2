import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { PlanResponse } from './shared/rebalance-plan.js'

export const getRebalance = defineOperation({
  method: 'GET',
  path: '/rebalance',
  servedBy: 'write-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Cluster',
  summary: 'Get rebalance progress',
  description: 'Returns the most recent plan of replica moves and its progress.',
  request: NO_FIELDS,
  response: PlanResponse,
  errors: ['PLAN_NOT_FOUND'],
})
