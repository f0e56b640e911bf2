import { readClusterFile } from '../data-directory/cluster-file.js'
import { type DataPaths, dataPaths } from '../data-directory/data-paths.js'
import { isAnySet, readSettings, type SettingsFlags } from '../settings/settings.js'
import type { TlsMode } from './machine-record.js'

export function hasOwnCertificate(env: NodeJS.ProcessEnv): boolean {
  return isAnySet(env, ['SLUICE_TLS_CERT_FILE', 'SLUICE_TLS_KEY_FILE'])
}

/** Makes a machine's processes use the certificate in its data directory, unless `env` names another. */
export function withIssuedCertificate<Env extends NodeJS.ProcessEnv>(
  env: Env,
  paths: DataPaths,
  mode: TlsMode,
): Env {
  if (mode === 'off' || hasOwnCertificate(env)) return env
  const served = {
    ...env,
    SLUICE_TLS_CERT_FILE: paths.machineCertificate,
    SLUICE_TLS_KEY_FILE: paths.machineCertificate,
    // Every join token can issue certificates, and a rotation of the cluster secret must lock out the old tokens.
    SLUICE_TLS_REPLACES_SECRET: 'false',
  }
  if (mode === 'accept') return { ...served, SLUICE_TLS_CA_FILE: '', SLUICE_TLS_OPTIONAL: 'true' }
  return isAnySet(env, ['SLUICE_TLS_CA_FILE'])
    ? served
    : { ...served, SLUICE_TLS_CA_FILE: paths.caCertificate }
}

/** Lets a command connect to brokers as the machine in its data directory does. */
export function withRecordedTls(env: NodeJS.ProcessEnv, { dataDir }: SettingsFlags): NodeJS.ProcessEnv {
  const paths = dataPaths(readSettings(env, dataDir === undefined ? {} : { dataDir }).dataDirectory)
  return withIssuedCertificate(env, paths, readClusterFile(paths.clusterFile)?.machine?.tls ?? 'off')
}
