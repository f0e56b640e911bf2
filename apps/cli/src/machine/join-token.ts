import { createHash } from 'node:crypto'
import { readKeyFile } from '../data-directory/admin-key.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { failureSentence } from '../terminal/system-failure.js'

/** What all machines of a cluster share. The operator copies it, so that Sluice never sends it over the network. */
export interface JoinToken {
  readonly clusterId: string
  readonly clusterSecret: string
  readonly adminKey: string
  /** The private key and the certificate of the cluster's CA, as PEM. Undefined with `--tls off`. */
  readonly authority?: string | undefined
}

/**
 * Returns one line: `sluice_join_2.<cluster id>.<cluster secret>.<admin key>.<CA>.<checksum>`, with secrets in base64url.
 * A token without a CA begins with `sluice_join_1`.
 */
export function formatJoinToken({ clusterId, clusterSecret, adminKey, authority }: JoinToken): string {
  const secrets = [clusterSecret, adminKey, ...(authority === undefined ? [] : [authority])]
  const encoded = secrets.map((text) => Buffer.from(text).toString('base64url'))
  const text = [authority === undefined ? 'sluice_join_1' : 'sluice_join_2', clusterId, ...encoded].join('.')
  return `${text}.${createHash('sha256').update(text).digest('hex').slice(0, 8)}`
}

/** Returns undefined unless the text is an undamaged token. */
export function parseJoinToken(text: string): JoinToken | undefined {
  const [, clusterId = '', ...secrets] = text.split('.', 6).slice(0, -1)
  const [clusterSecret = '', adminKey = '', authority] = secrets.map((part) =>
    Buffer.from(part, 'base64url').toString(),
  )
  const token = { clusterId, clusterSecret, adminKey, authority }
  return formatJoinToken(token) === text ? token : undefined
}

/** @throws StartRejectedError, whose message never contains the file's contents */
export function readJoinToken(path: string): JoinToken {
  const remedy = 'copy the file join-token from the data directory of a machine in the cluster'
  let text: string
  try {
    text = readKeyFile(path)
  } catch (cause) {
    throw new StartRejectedError(
      path.includes('sluice_join_')
        ? '--join-token-file takes the path of a file, not the token itself'
        : `The join token cannot be read: ${failureSentence(cause)}; ${remedy}`,
    )
  }
  const token = parseJoinToken(text)
  if (token === undefined) throw new StartRejectedError(`${path} is not a complete join token; ${remedy}`)
  return token
}
