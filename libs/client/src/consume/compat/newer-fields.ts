import type { Reply } from '../../requests/request.js'
import type { RequestOptions } from '../../requests/cluster-requests.js'
import { SluiceError } from '../../sluice-error.js'
import type { Registration } from '../registration/registration.js'

/**
 * Sends a consumer request, including the `newer` fields only if the registration showed that the cluster supports them
 * (version 0.3.0 does not). If one of them is rejected anyway, resends the request without them: during a rolling
 * upgrade, the request may reach an older read manager than the registration did.
 */
export async function postWithNewerFields(
  { requests, identity, leases }: Registration,
  path: string,
  { fields, newer }: { readonly fields: object; readonly newer: object },
  options: RequestOptions,
): Promise<Reply> {
  // A literal that starts with a spread and adds properties gets a new hidden class each time, which is far slower.
  const bodyWith = (more?: object): object => Object.assign({}, identity, fields, more)
  if (leases?.isLegacy !== false) return requests.post(path, bodyWith(), options)
  try {
    return await requests.post(path, bodyWith(newer), options)
  } catch (error) {
    const isUnknown = error instanceof SluiceError && error.code === 'INVALID_REQUEST'
    if (!isUnknown || !Object.hasOwn(newer, String(error.response['field']))) throw error
    return requests.post(path, bodyWith(), { ...options, isRetry: true })
  }
}
