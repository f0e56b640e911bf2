/** Replaces the services of an unpacked release with cached programs: `node scripts/link-release.js <folder>`. */
import { linkPrograms, SERVICES } from './jest/programs.js'

await linkPrograms(process.argv[2], SERVICES, {
  external: ['@bokuweb/zstd-wasm', '@node-rs/crc32', 'bufferutil', 'lz4-napi', 'pg-native', 'snappy'],
  logLevel: 'error',
})
