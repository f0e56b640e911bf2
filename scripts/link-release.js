/**
 * Gives an unpacked release its own versions of the libraries, and replaces its services with cached programs:
 * `node scripts/link-release.js <folder>`.
 */
import { readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { installReleasedLibraries } from '../e2e/dist/harness/drivers/packages.js'
import { linkPrograms, SERVICES } from './jest/programs.js'

const [folder] = process.argv.slice(2)
const libraries = await installReleasedLibraries()
for (const name of readdirSync(libraries))
  symlinkSync(join(libraries, name), join(folder, 'node_modules', name))

await linkPrograms(folder, SERVICES, {
  external: ['@bokuweb/zstd-wasm', '@node-rs/crc32', 'bufferutil', 'lz4-napi', 'pg-native', 'snappy'],
  logLevel: 'error',
})
