import { rmSync } from 'node:fs'

/** Stops the PostgreSQL of a Jest run and removes its data, its programs and its installed package. */
export default async function teardown() {
  await globalThis.sluiceTestPostgres?.stop()
  rmSync(process.env.SLUICE_TEST_PACKAGE_DIR, { recursive: true, force: true, maxRetries: 3 })
  const programs = globalThis.sluiceTestedPrograms
  if (programs !== undefined) rmSync(programs, { recursive: true, force: true })
}
