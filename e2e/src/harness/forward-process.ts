import { CLI } from './cli-program.js'
import { NodeProcess } from './node-process.js'

/** A running `sluice forward`. */
export class ForwardProcess extends NodeProcess {
  constructor(topic: string, args: readonly string[], env: NodeJS.ProcessEnv) {
    super([CLI, 'forward', topic, ...args], env)
  }
}
