import { ChildProgram } from './child-program.js'
import { fire, type LoadResult } from './load-run.js'

/** The baseline: a bare Fastify server in its own process, on a free loopback port. */
export class BareReference {
  readonly url: string
  readonly #program: ChildProgram

  private constructor(url: string, program: ChildProgram) {
    this.url = url
    this.#program = program
  }

  /** @param script absolute path of the compiled `bare-server.js` */
  static async start(script: string): Promise<BareReference> {
    const program = new ChildProgram(script)
    const { port } = await program.heard<{ readonly port: number }>()
    return new BareReference(`http://127.0.0.1:${port}`, program)
  }

  get pid(): number {
    return this.#program.pid
  }

  measure(connections: number, seconds: number, body: string): Promise<LoadResult> {
    return fire({ url: this.url, path: '/bare', connections, seconds, body: { perConnection: () => body } })
  }

  stop(): Promise<void> {
    return this.#program.stop()
  }
}
