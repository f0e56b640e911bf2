import { EnvReader, fetchWithProof, type HttpCall, readCredentials, type Credentials } from '@sluice/service'

/** Makes an HTTP call to a broker itself, at `127.0.0.1:7001` for example, and proves to it what the cluster asks for. */
export type BrokerFetch = (address: string, path: string, call: HttpCall) => Promise<Response>

/** @param env read with the first call: a wrong setting fails only the commands that need it */
export function brokerFetch(env: NodeJS.ProcessEnv): BrokerFetch {
  let credentials: Credentials | undefined
  return async (address, path, call) => {
    credentials ??= credentialsOf(env)
    return fetchWithProof(`http://${address}${path}`, call, credentials)
  }
}

/** @throws ConfigError */
function credentialsOf(env: NodeJS.ProcessEnv): Credentials {
  const reader = new EnvReader(env)
  const credentials = readCredentials(reader)
  reader.finish()
  return credentials
}
