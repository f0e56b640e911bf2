import { localRunner, type RunRequest } from './sim-runner.js'

/** Executes the simulation runs that the parent process requests, until the parent disconnects. */
process.on('message', (request: RunRequest) => {
  void localRunner.run(request).then((outcome) => process.send?.(outcome))
})
