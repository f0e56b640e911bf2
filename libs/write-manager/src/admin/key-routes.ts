import { askerOf, callerOf, permissionsOf, taskOf } from '@sluice/access'
import { API, creationCursor, pageOf, type ResponseOf } from '@sluice/contracts'
import type { AccessKey } from '@sluice/metadata'
import { serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'
import { keySchedules } from '../scheduling/key-schedules.js'
import type { ScanParts } from '../scheduling/schedule-scan.js'
import type { KeyAdministration } from './key-admin.js'

export function addKeyRoutes(app: FastifyInstance, keys: KeyAdministration, parts: ScanParts): void {
  serve(app, API.createAccessKey, async (request, http) => {
    const { key, stored } = await keys.create(request, askerOf(http))
    const message = `Access key ${stored.id} created. Store it now, because it is not shown again`
    return { ...keyView(stored), key, message }
  })

  serve(app, API.listAccessKeys, async (page, http) => {
    const all = await keys.all()
    await taskOf(http).yield()
    const { rows, ...next } = pageOf(all, page, ({ createdAt, id }) => creationCursor(createdAt, id))
    return { access_keys: rows.map(keyView), ...next, message: `${all.length} access keys` }
  })

  serve(app, API.revokeAccessKey, async (id, http) => {
    await keys.revoke(id, askerOf(http))
    const page = await keySchedules(parts, { keyId: id, after: undefined })
    const notice = page.schedules.length > 0 ? '. Its schedules keep publishing until they are deleted' : ''
    return { key_id: id, ...page, message: `Access key ${id} revoked${notice}` }
  })

  serve(app, API.listKeySchedules, async (request) => {
    await parts.cluster.metadata.refresh()
    return keySchedules(parts, request)
  })

  serve(app, API.getPermissions, (_request, http) => {
    const permissions = permissionsOf(callerOf(http))
    return { permissions, message: `${permissions.length} operations are allowed` }
  })
}

function keyView({
  id,
  name,
  scopes,
  createdAt,
  expiresAt,
  limit,
}: AccessKey): ResponseOf<'listAccessKeys'>['access_keys'][number] {
  return {
    key_id: id,
    name: name ?? null,
    scopes,
    created_at: new Date(createdAt).toISOString(),
    expires_at: expiresAt === undefined ? null : new Date(expiresAt).toISOString(),
    calls_per_second: limit?.perSecond ?? null,
    burst: limit?.burst ?? null,
  }
}
