import { fileURLToPath } from 'node:url'
import { until } from '@sluice/e2e'
import { ChildProgram } from '../../child-program.js'

const READY_LIMIT_MS = 30_000

/** Starts a standalone load balancer or write manager, and resolves when it is ready. */
export async function startService(
  app: 'load-balancer' | 'write-manager',
  port: number,
  env: NodeJS.ProcessEnv,
): Promise<ChildProgram> {
  const script = fileURLToPath(new URL(`../../../../apps/${app}/dist/main.js`, import.meta.url))
  const program = new ChildProgram(script, {
    env: { ...env, SLUICE_CLUSTER_SECRET: 'none', SLUICE_LOG_LEVEL: 'error' },
  })
  try {
    await until(
      async () => program.hasEnded || (await fetch(`http://127.0.0.1:${port}/health/ready?publish=false`)).ok,
      READY_LIMIT_MS,
      () => `the ${app} did not become ready`,
    )
    if (program.hasEnded) throw new Error(`the ${app} exited during startup`)
    return program
  } catch (error) {
    await program.stop()
    throw error
  }
}
