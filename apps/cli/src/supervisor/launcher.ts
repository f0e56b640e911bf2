import type { ProcessPlan } from './process-plan.js'

/** One run of a broker, a manager or a load balancer. */
export interface ServiceRun {
  /** `undefined` when no process could be created. */
  readonly pid: number | undefined
  /** Resolves when the run is over, with the end of a sentence that says how. */
  readonly ended: Promise<string>
  /** False while it is known not to have its port: a response from there would be another program's. */
  mayListen(): boolean
  /** Asks for a graceful stop. */
  terminate(): void
  kill(): void
}

/** Starts a service without waiting for it. `onLine` receives each line that it logs. */
export type Launcher = (plan: ProcessPlan, onLine: (text: string, fromStderr: boolean) => void) => ServiceRun
