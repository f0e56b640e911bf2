/**
 * Appends the new names of a release to the record of the public surface, with which a test compares every later version:
 *
 *     node e2e/dist/checks/surface/main.js <built checkout of the release> <its running cluster> <file>
 *
 * The cluster, such as http://127.0.0.1:8080, must be new, have three brokers and run that release. Its actual responses
 * supply the response fields.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { responseFields } from './response-fields.js'
import { publicSurface } from './public-surface.js'
import { withRelease } from './surface-record.js'

const [checkout, cluster, file] = process.argv.slice(2)
if (checkout === undefined || cluster === undefined || file === undefined) {
  console.error('usage: node e2e/dist/checks/surface/main.js <built checkout> <its running cluster> <file>')
  process.exit(2)
}
const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as { version: string }
const names = [...publicSurface(checkout), ...(await responseFields(cluster))]
writeFileSync(file, withRelease(readFileSync(file, 'utf8'), version, names))
