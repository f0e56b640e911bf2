import path from 'node:path'
import { freePort } from '@sluice/e2e'
import { ChildProgram } from '../../child-program.js'
import { fire } from '../../load-run.js'
import { produceBody } from '../../produce-scenario.js'
import type { BenchContext } from '../bench-context.js'
import { resultOfLoad, type Work } from '../work.js'
import { startService } from './service-program.js'

const CONNECTIONS = 64

/** A workload for a load balancer in front of a stub manager that responds immediately. */
export async function loadBalancerWork({ programs, closers }: BenchContext): Promise<Work> {
  const stub = new ChildProgram(path.join(programs, 'bench/layers/stub-manager.js'))
  closers.add('the stub of a manager', () => stub.stop())
  const manager = `http://127.0.0.1:${(await stub.heard<{ readonly port: number }>()).port}`
  const port = await freePort()
  const service = await startService('load-balancer', port, {
    LOAD_BALANCER_HOST: '127.0.0.1',
    LOAD_BALANCER_PORT: String(port),
    LOAD_BALANCER_WRITE_MANAGERS: manager,
    LOAD_BALANCER_READ_MANAGERS: manager,
  })
  closers.add('the load balancer', () => service.stop())
  const body = produceBody('bench', 1)
  return {
    name: 'load-balancer',
    title: `load balancer with a stub manager, ${CONNECTIONS} connections`,
    processes: [{ name: 'load balancer', pid: service.pid }],
    run: (seconds, metered) =>
      metered(async () => {
        const load = await fire({
          url: `http://127.0.0.1:${port}`,
          path: '/producer/produce',
          connections: CONNECTIONS,
          seconds,
          body: { perConnection: () => body },
        })
        return resultOfLoad(load, CONNECTIONS)
      }),
  }
}
