import { localRunner, type RunRequest } from './sim-runner.js'

/** Executes the runs that the parent process requests, until it disconnects. */
process.on('message', (request: RunRequest) => {
  void localRunner.run(request).then((outcome) => process.send?.(outcome))
})
