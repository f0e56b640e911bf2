import { createSecureContext } from 'node:tls'
import { EnvReader, fetchWithProof, type HttpRequestInit, readCredentials } from '@sluice/service'
import { readKeyFile } from '../data-directory/admin-key.js'
import { namesClusterSecret, withClusterSecret } from '../data-directory/cluster-secret.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { hasOwnCertificate, withRecordedTls } from '../machine/tls-env.js'
import { readSettings, type SettingsFlags } from '../settings/settings.js'

type Credentials = Parameters<typeof fetchWithProof>[2]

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

/** Without a certificate, a CA only verifies the brokers, which then ask for the secret. @throws ConfigError */
function credentialsOf(env: NodeJS.ProcessEnv): Credentials {
  const caFile = hasOwnCertificate(env) ? '' : (env['SLUICE_TLS_CA_FILE']?.trim() ?? '')
  const reader = new EnvReader(caFile === '' ? env : { ...env, SLUICE_TLS_CA_FILE: '' })
  const credentials = readCredentials(reader)
  reader.finish()
  if (caFile === '') return credentials
  const context = createSecureContext({ ca: readKeyFile(caFile) })
  return { secrets: credentials.secrets, tls: { isMutual: true, takesPlain: false, context } }
}
