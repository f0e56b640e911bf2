import { chmodSync, copyFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { currentBuild } from '../../src/harness/mixed/build.js'

/** The files that `scripts/jest/programs.js` links from the package's modules. */
const LINKED_FILES = [
  ...['cli', 'broker', 'write-manager', 'read-manager', 'load-balancer'].map(
    (app) => `apps/${app}/dist/main.js`,
  ),
  'apps/shared/dist/loader.js',
  'apps/shared/dist/programs.js',
]

/**
 * Makes an installed package start its programs from a code cache, because the tests start hundreds of processes.
 * `package.test.ts`, `installations.test.ts` and the first part of `docker-image.test.ts` run the package's own entry points.
 */
export function useCodeCache(dist: string): void {
  for (const file of LINKED_FILES) {
    // An installed file is a hard link that other tests share.
    rmSync(path.join(dist, file), { force: true })
    copyFileSync(path.join(currentBuild().root, file), path.join(dist, file))
  }
  // The programs save their caches here.
  chmodSync(dist, 0o777)
}
