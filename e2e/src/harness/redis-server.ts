import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import type { Closers } from '@sluice/foundation'
import { until, WaitAbortedError } from '@sluice/foundation/testing'

const READY_LIMIT_MS = 30_000

/** Starts the installed Redis on a loopback port. It keeps its data only in memory. */
export async function startRedis(port: number, closers: Closers): Promise<void> {
  const args = [
    '--bind',
    '127.0.0.1',
    '--port',
    String(port),
    '--save',
    '',
    '--dbfilename',
    `unused-${port}.rdb`,
  ]
  const child = spawn('redis-server', args, { cwd: tmpdir(), stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child, 'spawn').catch((cause: unknown) => {
    throw new Error('Install Redis, for example with apt-get install redis-server.', { cause })
  })
  closers.add('redis-server', async () => {
    if (child.kill('SIGKILL')) await once(child, 'exit')
  })
  let output = ''
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
  await until(
    () => {
      if (child.exitCode !== null) throw new WaitAbortedError(`Redis exited:\n${output}`)
      return output.includes('Ready to accept connections')
    },
    READY_LIMIT_MS,
    () => `Redis is not ready:\n${output}`,
  )
}
