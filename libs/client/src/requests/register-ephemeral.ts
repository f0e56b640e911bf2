import { SluiceError } from '../sluice-error.js'
import type { ClusterRequests, RequestOptions } from './cluster-requests.js'
import type { Reply } from './request.js'

/**
 * Registers an ephemeral producer or consumer. Below feature level 6, it registers a permanent one instead.
 * @param body.newer fields that also require feature level 6
 */
export async function registerEphemeral(
  requests: ClusterRequests,
  path: string,
  { fields, newer }: { readonly fields: object; readonly newer?: object },
  options: RequestOptions,
): Promise<{ readonly response: Reply; readonly isEphemeral: boolean }> {
  try {
    const response = await requests.post(path, { ...fields, ephemeral: true, ...newer }, options)
    return { response, isEphemeral: true }
  } catch (error) {
    if (!(error instanceof SluiceError)) throw error
    if (error.code !== 'UNSUPPORTED_VERSION' && error.response['field'] !== 'ephemeral') throw error
    return { response: await requests.post(path, fields, options), isEphemeral: false }
  }
}
