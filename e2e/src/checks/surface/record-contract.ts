/**
 * Records the types, descriptions and values of a release, for the tests that compare the next version with them:
 *
 *     node e2e/dist/checks/surface/record-contract.js <built checkout of the release>
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { valuesOf } from './checkout-values.js'
import { type Contract, CONTRACT_FILE } from './contract.js'
import { declarationsOf } from './declarations.js'
import { descriptionsOf } from './descriptions.js'

const [checkout] = process.argv.slice(2)
if (checkout === undefined) {
  console.error('usage: node e2e/dist/checks/surface/record-contract.js <built checkout>')
  process.exit(2)
}
const root = resolve(checkout)
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const contract: Contract = {
  version,
  declarations: declarationsOf(root),
  descriptions: descriptionsOf(root),
  values: valuesOf(root),
}
writeFileSync(CONTRACT_FILE, gzipSync(JSON.stringify(contract), { level: 9 }))
