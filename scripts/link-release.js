/**
 * Gives an unpacked release its own versions of the libraries, and replaces its services with cached programs:
 * `node scripts/link-release.js <folder>`.
 */
import { linkReleasedLibraries } from '../e2e/dist/harness/drivers/packages.js'
import { linkPrograms, SERVICES } from './jest/programs.js'

const [folder] = process.argv.slice(2)
await linkReleasedLibraries(folder)
await linkPrograms(folder, SERVICES, {
  external: ['@bokuweb/zstd-wasm', '@node-rs/crc32', 'bufferutil', 'lz4-napi', 'pg-native', 'snappy'],
  logLevel: 'error',
})
