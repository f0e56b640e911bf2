import { execFile, type PromiseWithChild } from 'node:child_process'
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { expect } from '@jest/globals'
import { delay, messageOf } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { CLI } from '../../src/harness/cli-program.js'
import { installRecipePackages } from '../../src/harness/drivers/packages.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { currentBuild } from '../../src/harness/mixed/build.js'
import { freePort, LocalCluster } from '../../src/index.js'
import { CommentedOutputs } from './commented-outputs.js'
import { ROOT } from './documented-code.js'

type Running = PromiseWithChild<{ readonly stdout: string }>

interface Worker {
  readonly stop: () => void
  /** Resolves when the process has exited, with a description of the problem if it did not exit cleanly. */
  readonly problem: Promise<string | undefined>
}

const WORKER_OUTPUT_TIMEOUT_MS = 60_000
/** Each repetition of a command starts a process. */
const REPEAT_PAUSE_MS = 1500

/**
 * Follows the manual as a reader does, with one three-broker cluster and one working folder. Like a reader, it replaces the
 * ports, ids and process ids in an example with the real ones.
 */
export class ReaderSession {
  readonly #cluster: LocalCluster
  readonly #ports: ReadonlyMap<string, number>
  readonly #folder = mkdtempSync(path.join(tmpdir(), 'sluice-examples-'))
  readonly #workers: Worker[] = []
  readonly outputs = new CommentedOutputs(path.join(this.#folder, 'commented-outputs.jsonl'))
  /** Everything that shell commands have printed so far. */
  #printed = ''
  /** Everything that the pages have shown as output so far. */
  #shown = ''

  private constructor(cluster: LocalCluster, ports: ReadonlyMap<string, number>) {
    this.#cluster = cluster
    this.#ports = ports
    const inFolder = (name: string): string => path.join(this.#folder, name)
    for (const name of ['bin', 'node_modules/sluice']) mkdirSync(inFolder(name), { recursive: true })
    // The examples import the npm package's bundles, which load twice as fast as the workspace's modules.
    copyFileSync(path.join(ROOT, 'package.json'), inFolder('node_modules/sluice/package.json'))
    symlinkSync(currentBuild().root, inFolder('node_modules/sluice/dist'))
    for (const name of ['node_modules/pg', 'node_modules/zod'])
      symlinkSync(path.join(ROOT, name), inFolder(name))
    for (const name of ['apps', 'loadtest', 'scripts']) symlinkSync(path.join(ROOT, name), inFolder(name))
    const sluice = `exec "${process.execPath}" "${CLI}" "$@"\n`
    writeFileSync(inFolder('bin/sluice'), `#!/bin/sh\n${sluice}`, { mode: 0o755 })
    writeFileSync(inFolder('bin/npx'), `#!/bin/sh\nshift\n${sluice}`, { mode: 0o755 })
  }

  static async start({ single = false } = {}): Promise<ReaderSession> {
    // Like a reader's, the cluster generates its secret.
    const cluster = await LocalCluster.start({ single, env: { SLUICE_CLUSTER_SECRET: '' } })
    const ports = new Map([
      ['8080', cluster.port],
      ['9092', Number(cluster.kafkaBrokers[0]!.split(':')[1])],
      ['7001', cluster.process('broker').port],
    ])
    for (const port of ['5001', '5002', '5003', '7004']) ports.set(port, await freePort())
    return new ReaderSession(cluster, ports)
  }

  async linkRecipePackages(): Promise<void> {
    const packages = await installRecipePackages()
    for (const name of ['@nestjs', 'cloudevents'])
      symlinkSync(path.join(packages, name), path.join(this.#folder, 'node_modules', name))
  }

  /** Starts a command as in another terminal, and waits until it prints `readyText`. It runs until `stopWorkers`. */
  async startCommand(command: string, readyText: string): Promise<void> {
    const running = this.#runShell(`exec ${this.#withPorts(command)}`)
    const { child } = running
    let output = ''
    for (const stream of [child.stdout!, child.stderr!])
      stream.on('data', (chunk: string) => (output += chunk))
    this.#workers.push({
      stop: () => void child.kill('SIGINT'),
      problem: running.then(() => undefined, messageOf),
    })
    await until(
      () => output.includes(readyText),
      WORKER_OUTPUT_TIMEOUT_MS,
      () => `${command} did not start:\n${output}`,
    )
  }

  /** Repeats a command until it prints the given lines. */
  async awaitOutput(command: string, shown: readonly string[]): Promise<void> {
    let stdout = ''
    await until(
      async () => {
        stdout = (await this.#runShell(this.#withPorts(command))).stdout
        if (shown.every((line) => patternOf(line).test(stdout))) return true
        await delay(REPEAT_PAUSE_MS)
        return false
      },
      WORKER_OUTPUT_TIMEOUT_MS,
      () => `${command} printed:\n${stdout}`,
    )
  }

  /** Runs a JavaScript example. An example that starts with a file name is only saved, because the page runs it later. */
  async runProgram(text: string): Promise<void> {
    const name = /^\/\/ ([\w-]+\.mjs)\n/.exec(text)?.[1]
    this.save(name ?? 'example.mjs', this.outputs.track(text))
    if (name === undefined) await this.#runFile('example.mjs', [])
  }

  save(file: string, text: string): void {
    const target = path.join(this.#folder, file)
    mkdirSync(path.dirname(target), { recursive: true })
    writeFileSync(target, this.#withPorts(text))
  }

  /** Runs SQL in the database of a broker, or in the application's if it uses the outbox or the inbox, and rolls it back. */
  async runSql(text: string): Promise<void> {
    const url = /\bsluice\.\w/.test(text) ? this.#cluster.postgresUrl : databaseUrl(this.#cluster, 1)
    await inDatabase(url, (client) => client.query(`BEGIN; ${text}; ROLLBACK`))
  }

  /** Runs a shell command, and checks that it succeeds and prints the lines that the page shows. */
  async runCommand(command: string, shown: readonly string[] = []): Promise<void> {
    const file = /^node ([\w-]+\.mjs)$/.exec(command)?.[1]
    if (file !== undefined) return this.#runFile(file, shown)
    const actual = this.#withIds(this.#withPorts(this.#withPid(command)))
    // A file stands in for the reader's terminal, because some commands reject a pipe.
    const screen = path.join(this.#folder, '.screen')
    await this.#runShell(`exec >"${screen}"\n${actual}`, '-e', '-o', 'pipefail')
    const stdout = readFileSync(screen, 'utf8')
    this.#printed += stdout
    this.#shown += `${shown.join('\n')}\n`
    // curl exits with 0 even when the API responds with an error.
    expect(`${command}\n${stdout}`).not.toContain('"status":"failure"')
    const missing = shown.filter((line) => !patternOf(line).test(stdout))
    expect({ command, stdout, missing }).toEqual({ command, stdout, missing: [] })
  }

  async stopWorkers(): Promise<readonly string[]> {
    const workers = this.#workers.splice(0)
    for (const worker of workers) worker.stop()
    const problems = await Promise.all(workers.map(({ problem }) => problem))
    return problems.filter((problem) => problem !== undefined)
  }

  async close(): Promise<void> {
    await this.#cluster.destroy()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  /** Runs a saved program. A worker keeps running after it has printed the expected lines, until `stopWorkers`. */
  async #runFile(file: string, shown: readonly string[]): Promise<void> {
    const source = readFileSync(path.join(this.#folder, file), 'utf8')
    const running = this.#run(process.execPath, file)
    if (!/\.work(Batch)?\(/.test(source)) {
      const { stdout } = await running
      if (shown.length > 0) expect(stdout.trimEnd().split('\n')).toEqual(shown)
      return
    }
    const { child } = running
    let stdout = ''
    child.stdout!.on('data', (chunk: string) => (stdout += chunk))
    const problem = running.then(
      () => undefined,
      // A worker without a signal handler is terminated by the signal.
      (error: unknown) =>
        child.signalCode === 'SIGTERM' && !source.includes('SIGTERM') ? undefined : messageOf(error),
    )
    this.#workers.push({ stop: () => void child.kill('SIGTERM'), problem })
    const lineCount = Math.max(shown.length, 1)
    await until(
      () => stdout.split('\n').length > lineCount || child.exitCode !== null,
      WORKER_OUTPUT_TIMEOUT_MS,
      () => `${file} printed fewer than ${lineCount} lines:\n${stdout}`,
    )
    if (stdout === '') throw new Error(`${file} exited without output: ${await problem}`)
    // The order of messages from different partitions varies.
    if (shown.length > 0) expect(stdout.trimEnd().split('\n').sort()).toEqual([...shown].sort())
  }

  #runShell(script: string, ...options: readonly string[]): Running {
    // Bash reads the user's `.bashrc` if its standard input is a socket, as Node's pipes are.
    return this.#run('bash', '--norc', ...options, '-c', script)
  }

  #run(command: string, ...args: readonly string[]): Running {
    const env = {
      ...process.env,
      PATH: `${this.#folder}/bin:${process.env['PATH']}`,
      SLUICE_DATA_DIR: this.#cluster.dataDirectory,
      XDG_STATE_HOME: this.#folder,
      NODE_COMPILE_CACHE: path.join(this.#folder, 'compile-cache'),
      SHOP_DATABASE_URL: this.#cluster.postgresUrl,
    }
    return promisify(execFile)(command, args, { cwd: this.#folder, env, timeout: 120_000 })
  }

  #withPorts(text: string): string {
    return text.replaceAll(/\b(8080|9092|700[14]|500[123])\b/g, (port) => String(this.#ports.get(port)))
  }

  /** Replaces the pid in a `kill` command with the real pid of the process that the page listed under that pid. */
  #withPid(command: string): string {
    return command.replace(/(?<=^kill -9 )\d+/, (pid) => {
      const name = new RegExp(`^(\\S+) +${pid} `, 'm').exec(this.#shown)?.[1]
      const target = this.#cluster.processes().find((candidate) => candidate.name === name)
      if (target === undefined) throw new Error(`No earlier output shows a process with the pid ${pid}.`)
      return String(target.pid)
    })
  }

  /** Replaces producer, consumer and ack ids with those from the latest responses. */
  #withIds(command: string): string {
    const valuesOf = (pattern: string): readonly string[] =>
      [...this.#printed.matchAll(new RegExp(pattern, 'g'))].map(([, value]) => value!)
    return command
      .replaceAll(
        /((?:producer|consumer)_id)(=|": ?)\d+/g,
        (whole, field: string, separator: string) =>
          valuesOf(`"${field}":(\\d+)`)
            .map((id) => field + separator + id)
            .at(-1) ?? whole,
      )
      .replace(
        // An ack id starts with the partition number and the offset.
        /(?<="ack_ids":\[")(\d+\.\d+\.)[^"]*/,
        (whole, position: string) => valuesOf(`"ack_id":"(${position}[^"]*)"`).at(-1) ?? whole,
      )
  }
}

/** Builds a pattern for a line of documented output. Numbers and column widths may differ, and `…` stands for any text. */
function patternOf(line: string): RegExp {
  const pattern = line
    .replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
    .replaceAll(/\d+/g, '\\d+')
    .replaceAll(/ +/g, ' +')
    .replaceAll('…', '.*')
  return new RegExp(`^${pattern} *$`, 'm')
}
