import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { RELEASES } from '../../harness/mixed/build.js'
import type { Declarations } from './declarations.js'
import type { Descriptions } from './descriptions.js'
import type { Values } from './values.js'

/** The types, descriptions and values of a release, which `record-contract.ts` saves. */
export interface Contract {
  readonly version: string
  readonly declarations: Declarations
  readonly descriptions: Descriptions
  readonly values: Values
}

export const CONTRACT_FILE = new URL('../../../fixtures/released-contract.json.gz', import.meta.url)

/** Returns the contract of the last release. */
export function releasedContract(): Contract {
  const contract = JSON.parse(gunzipSync(readFileSync(CONTRACT_FILE)).toString()) as Contract
  const { version } = RELEASES.at(-1)!
  if (contract.version !== version)
    throw new Error(
      `The recorded contract is that of ${contract.version}. Record that of ${version}: see "After a release" in docs/internals/versioning.md.`,
    )
  return contract
}
