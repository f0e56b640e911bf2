import { existsSync } from 'node:fs'
import path from 'node:path'
import { type Credentials, EnvReader, fetchWithProof, readCredentials } from '@sluice/service'

export interface BrokerAccess {
  readonly credentials: Credentials
  get(port: number, route: string): Promise<Response>
}

/** Reaches the brokers of `sluice start`, with the secret from the environment, or else from their data directory. */
export function brokerAccess(dataDirectory: string): BrokerAccess {
  const file = path.join(dataDirectory, 'cluster.secret')
  const given = readCredentials(new EnvReader(process.env))
  const credentials =
    given.secrets.isSet || !existsSync(file)
      ? given
      : readCredentials(new EnvReader({ ...process.env, SLUICE_CLUSTER_SECRET_FILE: file }))
  return {
    credentials,
    get: (port, route) => fetchWithProof(`http://127.0.0.1:${port}${route}`, {}, credentials),
  }
}
