import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { openLocalCluster } from './local-cluster.js'
import { localAddresses, readServerAddresses, readServerSettings, readStartSettings } from './settings.js'

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url))
const RESTART_MS = 1000

/** Runs the chat servers, and a cluster if none is running, until this process receives a stop signal. */
export async function start(env: NodeJS.ProcessEnv): Promise<void> {
  const { serverCount, host, port, clusterAddresses, clusterPort } = readStartSettings(env)
  // Report an invalid setting once, instead of restarting servers that reject it.
  readServerSettings(env)
  const stopping = new AbortController()
  const stopped = new Promise((resolve) => stopping.signal.addEventListener('abort', resolve))
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => stopping.abort())
  console.log('Starting …')
  const cluster =
    clusterAddresses.length > 0
      ? { addresses: clusterAddresses, stop: () => Promise.resolve() }
      : await openLocalCluster(clusterPort, serverCount, stopping.signal)
  const localOnes = localAddresses(host, port, serverCount)
  const servers = localOnes.map((address, index) => {
    // Each server prefers the load balancer of its own host.
    const { addresses } = cluster
    const own = index % addresses.length
    return new ServerProcess(`chat-${index + 1}`, address, {
      CHAT_ADDRESSES: readServerAddresses(env).join(','),
      CHAT_PORT: String(port + index),
      SLUICE_URL: [...addresses.slice(own), ...addresses.slice(0, own)].join(','),
    })
  })
  void Promise.all(servers.map(({ ready }) => ready)).then(() =>
    console.log(`Open ${localOnes[0]!} in a browser, or chat here: npm run example:chat -- client`),
  )
  await stopped
  console.log('Stopping …')
  await Promise.all(servers.map((server) => server.stop()))
  await cluster.stop()
}

/** A chat server process that is restarted whenever it exits. */
class ServerProcess {
  /** Resolves when the server is ready for the first time. */
  readonly ready: Promise<void>
  readonly #name: string
  readonly #address: string
  readonly #env: NodeJS.ProcessEnv
  #child: ChildProcess | undefined
  #isStopping = false
  #restart: NodeJS.Timeout | undefined

  constructor(name: string, address: string, env: NodeJS.ProcessEnv) {
    this.#name = name
    this.#address = address
    this.#env = env
    this.ready = new Promise((resolve) => this.#start(resolve))
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    clearTimeout(this.#restart)
    const child = this.#child
    if (child === undefined) return
    await new Promise((resolve) => {
      child.once('exit', resolve)
      child.kill('SIGTERM')
    })
  }

  #start(onReady?: () => void): void {
    const child = fork(MAIN, ['server'], { env: { ...process.env, ...this.#env } })
    this.#child = child
    child.once('message', () => {
      console.log(`${this.#name} serves ${this.#address} as process ${child.pid ?? 0}`)
      onReady?.()
    })
    child.once('exit', (code, signal) => {
      this.#child = undefined
      if (this.#isStopping) return
      console.log(`${this.#name} exited (${signal ?? `code ${code ?? 0}`}), restarting`)
      this.#restart = setTimeout(() => this.#start(onReady), RESTART_MS)
    })
  }
}
