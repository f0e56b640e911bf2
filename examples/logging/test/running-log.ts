import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { LocalCluster, until } from '@sluice/e2e'

const PROGRAM = fileURLToPath(new URL('../dist/main.js', import.meta.url))
const LIMIT_MS = 60_000

export interface Reply {
  readonly status: number
  readonly body: unknown
}

interface StartOptions {
  readonly flags?: readonly string[]
  /** Runs before the example starts, with the address of the cluster. */
  readonly prepare?: (url: string) => Promise<void>
}

/** The example as users start it, on a cluster of its own. */
export class RunningLog {
  readonly urls: readonly string[]
  readonly clusterUrl: string
  readonly #cluster: LocalCluster
  readonly #process: ChildProcess

  private constructor(urls: readonly string[], cluster: LocalCluster, program: ChildProcess) {
    this.urls = urls
    this.clusterUrl = `http://127.0.0.1:${cluster.port}`
    this.#cluster = cluster
    this.#process = program
  }

  static async start({ flags = [], prepare }: StartOptions = {}): Promise<RunningLog> {
    const cluster = await LocalCluster.start({ single: true, brokers: 3, env: { SLUICE_CLUSTER_SECRET: '' } })
    const url = `http://127.0.0.1:${cluster.port}`
    let program: ChildProcess | undefined
    let output = ''
    try {
      await prepare?.(url)
      const env = { ...process.env, SLUICE_URL: url, SLUICE_DATA_DIR: cluster.dataDirectory }
      program = spawn(process.execPath, [PROGRAM, '--port', '0', ...flags], { env })
      for (const stream of [program.stdout!, program.stderr!])
        stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
      await until(
        () => output.includes('press Ctrl-C to stop'),
        LIMIT_MS,
        () => `the nodes do not start: ${output}`,
      )
    } catch (error) {
      program?.kill()
      await cluster.destroy()
      throw error
    }
    return new RunningLog(output.match(/http:\S+/g) ?? [], cluster, program)
  }

  get pid(): number {
    return this.#process.pid!
  }

  /** @param node starts at 1 */
  async send(node: number, body: unknown): Promise<Reply> {
    return this.call(node, '/logs/', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    })
  }

  async call(node: number, path: string, init?: RequestInit): Promise<Reply> {
    const response = await fetch(`${this.urls[node - 1]!}${path}`, init)
    return { status: response.status, body: await response.json() }
  }

  /** Opens a node's stream, and yields each event's fields, such as `id` and `data`. */
  async *events(
    node: number,
    query: string,
    headers: Readonly<Record<string, string>> = {},
  ): AsyncGenerator<Readonly<Record<string, string>>, void, undefined> {
    const response = await fetch(`${this.urls[node - 1]!}/logs/stream?${query}`, { headers })
    let rest = ''
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      const events = (rest + chunk).split('\n\n')
      rest = events.pop()!
      for (const event of events.filter((text) => text.includes('data: ')))
        yield Object.fromEntries([...event.matchAll(/^(\w+): (.*)$/gm)].map((line) => [line[1]!, line[2]!]))
    }
  }

  /** Sends SIGINT, and returns the exit code. */
  async stop(): Promise<number | null> {
    const ended = once(this.#process, 'exit')
    this.#process.kill('SIGINT')
    const [code] = (await ended) as [number | null]
    await this.#cluster.destroy()
    return code
  }
}
