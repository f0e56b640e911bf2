import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'
import { createProgram } from '../../../apps/cli/src/command-line.js'
import { createCommandContext } from '../../../apps/cli/src/commands/command-context.js'
import type { Cluster } from '../../src/harness/cluster.js'
import type { Ended } from '../../src/harness/command.js'
import { currentWorld } from '../../src/simulation/world/world.js'

/** Runs a client command of `sluice` against the cluster, in a simulated process. @param input its standard input */
export function sluice(
  args: readonly string[],
  { port, dataDirectory }: Cluster,
  more: NodeJS.ProcessEnv = {},
  input = '',
): Promise<Ended> {
  const env = { SLUICE_URL: `http://127.0.0.1:${port}`, SLUICE_DATA_DIR: dataDirectory, ...more }
  const process = currentWorld().spawn('sluice')
  return process.run(() => runProgram(args, env, input)).finally(() => process.kill())
}

async function runProgram(args: readonly string[], env: NodeJS.ProcessEnv, input: string): Promise<Ended> {
  const stdout = new PassThrough({ encoding: 'utf8' })
  const output = stdout.toArray()
  const stdin = new PassThrough().end(input)
  const host = Object.assign(new EventEmitter(), { env, stdin, stdout, stderr: stdout, exitCode: 0 })
  await createProgram(createCommandContext(host as unknown as NodeJS.Process)).parseAsync(args, {
    from: 'user',
  })
  stdout.end()
  return { code: host.exitCode, output: (await output).join('') }
}
