import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { EnvReader, fetchWithProof, readCredentials } from '@sluice/service'
import { NodeProcess } from '../../harness/node-process.js'
import type { BrokerStatus, Machines } from './machines.js'

/** Runs `sluice start --address` on the loopback addresses 127.0.0.1 to 127.0.0.4. Needs Linux. */
export class RealMachines implements Machines {
  readonly #directory = mkdtempSync(path.join(os.tmpdir(), 'sluice-replacement-'))
  readonly #processes: NodeProcess[] = []
  readonly #program: string
  readonly #port: number

  /** @param port the first of ten free ports */
  constructor(program: string, port: number) {
    this.#program = program
    this.#port = port
    // PostgreSQL runs as another user if root starts it.
    chmodSync(this.#directory, 0o755)
  }

  get urls(): readonly string[] {
    return [2, 3].map((id) => `https://127.0.0.${id}:${this.#port}`)
  }

  get key(): string {
    return readFileSync(this.#fileOf(1, 'admin.key'), 'utf8').trim()
  }

  get caFile(): string {
    return this.#fileOf(1, 'ca.pem')
  }

  async start(): Promise<void> {
    await this.#startNext()
    await this.#startNext(1)
    await this.#startNext(1)
  }

  async statusOf(brokerId: number): Promise<BrokerStatus> {
    const env = {
      SLUICE_CLUSTER_SECRET_FILE: this.#fileOf(1, 'cluster.secret'),
      SLUICE_TLS_CERT_FILE: this.#fileOf(1, 'machine.pem'),
      SLUICE_TLS_KEY_FILE: this.#fileOf(1, 'machine.pem'),
      SLUICE_TLS_CA_FILE: this.caFile,
    }
    const url = `http://${this.#addressOf(brokerId)}/status`
    const response = await fetchWithProof(url, {}, readCredentials(new EnvReader(env)))
    return (await response.json()) as BrokerStatus
  }

  async killFirst(): Promise<void> {
    const first = this.#processes[0]!
    for (const pid of stopTree(first.pid)) process.kill(pid, 'SIGKILL')
    await first.exited()
  }

  joinFourth(): Promise<void> {
    return this.#startNext(2)
  }

  async destroy(): Promise<void> {
    await Promise.all(this.#processes.map((one) => one.stop()))
    rmSync(this.#directory, { recursive: true, force: true })
  }

  async #startNext(joinedId?: number): Promise<void> {
    const id = this.#processes.length + 1
    const flags = {
      '--address': this.#addressOf(id),
      '--port': `${this.#port}`,
      '--kafka-port': `${this.#port + 5}`,
      '--data-dir': this.#fileOf(id, ''),
      ...(joinedId !== undefined && {
        '--join': this.#addressOf(joinedId),
        '--join-token-file': this.#fileOf(1, 'join-token'),
      }),
    }
    const machine = new NodeProcess([this.#program, 'start', ...Object.entries(flags).flat()], {})
    this.#processes.push(machine)
    await machine.logged('Sluice is ready')
  }

  #addressOf(id: number): string {
    return `127.0.0.${id}:${this.#port + 1}`
  }

  #fileOf(id: number, name: string): string {
    return path.join(this.#directory, `machine-${id}`, name)
  }
}

/** Suspends a process and its descendants, so that none reacts to the death of another, and returns their ids. */
function stopTree(pid: number): readonly number[] {
  process.kill(pid, 'SIGSTOP')
  const children = readdirSync(`/proc/${pid}/task`).flatMap(
    (task) => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? [],
  )
  return [...children.flatMap((child) => stopTree(Number(child))), pid]
}
