import type { DataPaths } from '../data-directory/data-paths.js'
import { isAnySet } from '../settings/settings.js'

/**
 * Says how clients trust a machine, or what it leaves unencrypted.
 * @param env the settings of the machine's processes
 */
export function describeTls(env: Readonly<Record<string, string>>, paths: DataPaths, url: string): string[] {
  const isIssued =
    env['SLUICE_TLS_CERT_FILE'] === paths.machineCertificate &&
    !isAnySet(env, ['LOAD_BALANCER_TLS_CERT_FILE'])
  const trust = [
    '',
    `Clients on other machines need an access key, and a copy of ${paths.caCertificate}, which is not secret:`,
    `CLI      sluice topic list --url ${url} --ca-file ca.pem`,
    `Node     new Sluice('${url}', { caFile: 'ca.pem' })`,
    `Python   Sluice("${url}", ca_file="ca.pem")`,
    'Kafka    security.protocol=SASL_SSL, ssl.ca.location=ca.pem',
  ]
  const problem = plaintextProblem(env)
  return [
    ...(isIssued ? trust : []),
    ...(problem === undefined ? [] : ['', `${problem}: see docs/operating/network-security.md`]),
  ]
}

function plaintextProblem(env: Readonly<Record<string, string>>): string | undefined {
  if (!isAnySet(env, ['SLUICE_TLS_CA_FILE'])) return 'Traffic between machines is not encrypted'
  return env['SLUICE_TLS_OPTIONAL']?.trim() === 'true' ? 'This machine still accepts plaintext' : undefined
}
