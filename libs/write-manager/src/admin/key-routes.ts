import { askerOf } from '@sluice/access'
import { parseCreateAccessKey, SCHEMAS, toAccessKeyId } from '@sluice/contracts'
import type { AccessKey } from '@sluice/metadata'
import type { FastifyInstance } from 'fastify'
import type { KeyAdministration } from './key-admin.js'

export function addKeyRoutes(app: FastifyInstance, keys: KeyAdministration): void {
  app.post('/access-keys', { schema: SCHEMAS.createAccessKey }, async (request) => {
    const { key, stored } = await keys.create(parseCreateAccessKey(request.body), askerOf(request))
    const message = `Access key ${stored.id} created: keep it, it is not shown again`
    return { status: 'success', ...keyView(stored), key, message }
  })

  app.get('/access-keys', { schema: SCHEMAS.listAccessKeys }, async () => {
    const views = (await keys.all()).map(keyView)
    return { status: 'success', access_keys: views, message: `${views.length} access keys` }
  })

  app.delete('/access-keys/:key_id', { schema: SCHEMAS.revokeAccessKey }, async (request) => {
    const id = toAccessKeyId((request.params as Record<string, unknown>)['key_id'])
    await keys.revoke(id, askerOf(request))
    return { status: 'success', key_id: id, message: `Access key ${id} revoked` }
  })
}

function keyView({ id, name, scopes, createdAt, expiresAt, limit }: AccessKey): object {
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
