import {
  EnvReader,
  fetchWithProof,
  type HttpRequestInit,
  readCredentials,
  type Credentials,
} from '@sluice/service'
import { namesClusterSecret, withClusterSecret } from '../data-directory/cluster-secret.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { withRecordedTls } from '../machine/tls-env.js'
import { readSettings, type SettingsFlags } from '../settings/settings.js'

/**
 * Sends an HTTP request directly to a broker, such as `127.0.0.1:7001`, authenticated with the cluster's credentials.
 */
export type BrokerFetch = (address: string, path: string, request: HttpRequestInit) => Promise<Response>

/**
 * @param env holds the cluster's credentials. It is read at the first request, so that an invalid setting fails only
 * the commands that need it.
 * @param flags selects the data directory, whose cluster secret and certificate are used if `env` has none
 */
export function brokerFetch(env: NodeJS.ProcessEnv, flags?: () => SettingsFlags): BrokerFetch {
  let credentials: Credentials | undefined
  return async (address, path, request) => {
    credentials ??= credentialsOf(
      withStoredSecret(flags ? withRecordedTls(env, flags()) : env, flags?.() ?? {}),
    )
    return fetchWithProof(`http://${address}${path}`, request, credentials)
  }
}

function withStoredSecret(env: NodeJS.ProcessEnv, { dataDir }: SettingsFlags): NodeJS.ProcessEnv {
  if (namesClusterSecret(env)) return env
  const { dataDirectory } = readSettings(env, dataDir === undefined ? {} : { dataDir })
  return withClusterSecret(env, dataPaths(dataDirectory))
}

/** @throws ConfigError */
function credentialsOf(env: NodeJS.ProcessEnv): Credentials {
  const reader = new EnvReader(env)
  const credentials = readCredentials(reader)
  reader.finish()
  return credentials
}
