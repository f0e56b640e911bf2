import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { RELEASES } from '../../harness/mixed/build.js'
import type { Declarations } from './declarations.js'
import type { Descriptions } from './descriptions.js'

/** The types and descriptions of a release, which `record-contract.ts` saves. */
export interface Contract {
  readonly version: string
  readonly declarations: Declarations
  readonly descriptions: Descriptions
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
