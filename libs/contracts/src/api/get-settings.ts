import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { SettingsResponse } from './shared/cluster-settings.js'

export const getSettings = defineOperation({
  method: 'GET',
  path: '/settings',
  servedBy: 'write-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Cluster',
  summary: 'Get cluster settings',
  description: 'Returns the settings that apply to the whole cluster.',
  request: NO_FIELDS,
  response: SettingsResponse,
})
