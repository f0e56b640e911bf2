import { rmSync } from 'node:fs'

/** Stops the Jest run's PostgreSQL server, and removes its data, the bundled programs and the installed package. */
export default async function teardown() {
  await globalThis.sluiceTestPostgres?.stop()
  rmSync(process.env.SLUICE_TEST_PACKAGE_DIR, { recursive: true, force: true, maxRetries: 3 })
  const programs = globalThis.sluiceTestedPrograms
  if (programs !== undefined) rmSync(programs, { recursive: true, force: true })
}
