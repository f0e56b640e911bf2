import { execFile, type PromiseWithChild } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { databaseUrl, inDatabase } from '../src/in-database.js'
import { CLI } from '../src/cli-program.js'
import { freePort, LocalCluster } from '../src/index.js'
import { commandsOf, type Example, examplesOf, pagesOf, ROOT, textOf } from './documented-code.js'

/** Commands that another file runs, each with the code in that file that does it. */
const RUN_ELSEWHERE: readonly (readonly [command: RegExp, file: string, code: string])[] = [
  [/^npm ci\b/, '.ci/run', 'npm ci'],
  [/^npm pack\b/, 'e2e/test/packed-package.ts', "'npm', 'pack'"],
  [/^(npm install|cd)\b/, 'e2e/test/packed-package.ts', "'npm', 'install'"],
  [/^np(m|x sluice) start\b/, 'e2e/test/package.test.ts', "'sluice', 'start'"],
  [/^SLUICE_NTP_SERVERS=/, 'libs/service/test/clock-sync.test.ts', 'SLUICE_NTP_SERVERS:'],
  [/^curl -N\b/, 'e2e/test/streams.test.ts', '/consumer/stream?'],
  [/\bsluice key\b/, 'e2e/test/access-control.test.ts', "'key', 'create'"],
  [/\bSLUICE_KEY=/, 'e2e/test/access-control.test.ts', 'SLUICE_KEY:'],
  [/^OTEL_/, 'e2e/test/tracing.test.ts', 'OTEL_EXPORTER_OTLP_ENDPOINT:'],
  [/^SLUICE_CLUSTER_SECRET_FILE=/, 'e2e/test/cluster-secret.test.ts', 'SLUICE_CLUSTER_SECRET_FILE:'],
  [/^SLUICE_TLS_/, 'e2e/test/tls.test.ts', 'SLUICE_TLS_CERT_FILE:'],
  [/--ca-file\b/, 'e2e/test/tls.test.ts', "'--ca-file'"],
  [/^npx sluice recover plan\b/, 'e2e/test/forced-recovery.test.ts', "['recover', 'plan'"],
  [/^npx sluice recover apply\b/, 'e2e/test/forced-recovery.test.ts', "documented('recover apply'"],
  [/^sluice backup\b/, 'e2e/test/backup.test.ts', "documented('sluice backup'"],
  [/^sluice restore\b/, 'e2e/test/backup.test.ts', "documented('sluice restore /'"],
  [/^sluice run\b/, 'e2e/test/single-processes.test.ts', "'run', name, '--settings'"],
  [/^useradd\b/, 'e2e/hosts/drill.sh', 'useradd --system sluice'],
  [/^sudo -u postgres createuser\b/, 'e2e/hosts/drill.sh', 'createuser sluice'],
  [
    /^sudo -u postgres createdb\b/,
    'e2e/hosts/drill.sh',
    'createdb --owner sluice --encoding UTF8 --locale C',
  ],
]

/** Commands that no test runs. */
const NOT_RUN: readonly RegExp[] = [
  // They need Kubernetes or a Docker engine. The chart is rendered by `npm run helm:check`.
  /^(kubectl|helm|docker)\b/,
  // They are run by hand once for each release; tests read the files that they write.
  /^node (scripts\/pack-build|e2e\/dist\/surface\/main)\.js\b/,
  // Whole test runs and measurements. The last test of this file checks their names and options.
  /^(npm (test|run)|\.ci\/run)\b/,
]
const LANGUAGES_RUN = ['sh', 'js', 'sql', 'console']

const isRunHere = (command: string): boolean =>
  ![...RUN_ELSEWHERE.map(([pattern]) => pattern), ...NOT_RUN].some((pattern) => pattern.test(command))

const PAGES = pagesOf()
/** The shell commands in the code blocks of all pages. */
const COMMANDS = PAGES.flatMap(examplesOf)
  .filter(({ language }) => ['sh', 'console'].includes(language))
  .flatMap(commandsOf)

/** What the page has to run here. */
function runnableOf(page: string): readonly Example[] {
  return examplesOf(page).filter(
    (example) =>
      LANGUAGES_RUN.includes(example.language) &&
      (!['sh', 'console'].includes(example.language) || commandsOf(example).some(isRunHere)),
  )
}

interface Output {
  readonly stdout: string
  readonly stderr: string
  /** The exit code of a command that failed, or `null` if a signal ended it. */
  readonly code?: number | null
}

let cluster: LocalCluster
let folder: string

/** Runs something as a person would who has the package in the folder. */
function run(command: string, ...args: readonly string[]): PromiseWithChild<Output> {
  const env = {
    ...process.env,
    PATH: `${folder}/bin:${process.env['PATH']}`,
    SLUICE_DATA_DIR: cluster.dataDirectory,
  }
  return promisify(execFile)(command, args, {
    cwd: folder,
    env: { ...env, XDG_STATE_HOME: folder },
    timeout: 60_000,
  })
}

describe('the examples of', () => {
  beforeAll(async () => {
    cluster = await LocalCluster.start({ single: true, brokers: 1 })
    folder = mkdtempSync(path.join(tmpdir(), 'sluice-examples-'))
    for (const name of ['bin', 'node_modules', 'output']) mkdirSync(path.join(folder, name))
    symlinkSync(path.join(ROOT, 'libs/client'), path.join(folder, 'node_modules/sluice'))
    symlinkSync(path.join(ROOT, 'node_modules/zod'), path.join(folder, 'node_modules/zod'))
    symlinkSync(path.join(ROOT, 'apps'), path.join(folder, 'apps'))
    for (const [name, skipped] of [
      ['sluice', ''],
      ['npx', 'shift; '],
    ]) {
      const file = path.join(folder, 'bin', name!)
      writeFileSync(file, `#!/bin/sh\n${skipped}exec "${process.execPath}" "${CLI}" "$@"\n`)
      chmodSync(file, 0o755)
    }
    writeFileSync(path.join(folder, 'orders.txt'), 'first\nsecond\nthird\n')
  }, 120_000)
  afterAll(async () => {
    await cluster.destroy()
    rmSync(folder, { recursive: true, force: true })
  })

  test.each(PAGES.filter((page) => runnableOf(page).length > 0))('%s do what the page says', async (page) => {
    const { api } = cluster
    const here = await addressesHere()
    // Every page begins with the same topics: one with messages, and one where messages are that failed too often.
    const producer = await api.registerProducer('orders')
    const messages = Array.from({ length: 30 }, (_, id) => ({
      message: JSON.stringify({ id }),
      partition: 1,
    }))
    await api.must('POST', '/producer/produce', { producer_id: producer, topic: 'orders', messages })
    await api.must('POST', '/topics', { topic: 'orders.dead' })
    let said = `{"producer_id":${producer}}`
    const runCommand = async (command: string): Promise<void> => {
      said += (await run('bash', '-e', '-o', 'pipefail', '-c', command)).stdout
      // The API says in its answer what went wrong.
      const [, failure] = /"status":"failure".*?"message":"(.*?)"/.exec(said) ?? []
      expect({ command, failure }).toEqual({ command, failure: undefined })
    }
    for (const example of runnableOf(page)) {
      const text = here(example.text)
      if (example.language === 'js') await runProgram(text, producer)
      else if (example.language === 'sql')
        await inDatabase(databaseUrl(cluster, 1), (client) => client.query(`BEGIN; ${text}; ROLLBACK`))
      else {
        const commands = commandsOf({ ...example, text }).filter(isRunHere)
        // What is started in the background ends with its shell.
        if (/ &$/m.test(text)) await runCommand(commands.join('\n'))
        else for (const command of commands) await runCommand(withIdsOf(said, command))
      }
    }
    const { topics } = await api.must('GET', '/topics')
    for (const topic of topics as readonly string[])
      expect(await api.raw('DELETE', `/topics/${topic}`, undefined)).toMatchObject({ status: 200 })
  })
})

/** The addresses of the pages, as they are here. */
async function addressesHere(): Promise<(text: string) => string> {
  const ports = new Map([
    ['8080', cluster.port],
    ['7001', cluster.process('broker').port],
  ])
  for (const port of ['5001', '5002', '5003']) ports.set(port, await freePort())
  return (text) => text.replaceAll(/\b(8080|7001|500[123])\b/g, (port) => String(ports.get(port)))
}

async function runProgram(text: string, producer: number): Promise<void> {
  writeFileSync(path.join(folder, 'example.mjs'), text)
  const isWorker = text.includes("process.once('SIGTERM'")
  const job = { producer_id: producer, topic: 'orders', message: '{"id":30}' }
  if (isWorker) await cluster.api.must('POST', '/producer/produce', job)
  const running = run(process.execPath, 'example.mjs')
  // A worker runs until it is stopped. Its first output shows that it has handled a message.
  if (isWorker) running.child.stdout!.once('data', () => running.child.kill('SIGTERM'))
  const { stdout } = await running
  if (isWorker) expect(stdout).not.toBe('')
}

test.each(RUN_ELSEWHERE)('the documented command %s is run by %s', (pattern, file, code) => {
  expect(COMMANDS).toContainEqual(expect.stringMatching(pattern))
  expect(textOf(file)).toContain(code)
})

test('the `sluice` commands that are not run here have only subcommands and options that exist', async () => {
  const commands = COMMANDS.filter((command) => !isRunHere(command)).flatMap(
    (command) =>
      /(?:^|\s)sluice ([a-z][^#>|\n]*)/.exec(command.replace(/^(sudo|kubectl|helm) [^]*/, ''))?.[1] ?? [],
  )
  expect(commands.length).toBeGreaterThan(5)
  // The parser rejects the first option that it does not know, before the command does anything.
  const errors = await twoAtATime(commands, async (command) => {
    const { stderr } = await outputOf(`"${process.execPath}" "${CLI}" ${command} --no-such-option`)
    return [command, stderr.split('\n')[0]]
  })
  expect(errors).toEqual(commands.map((command) => [command, "error: unknown option '--no-such-option'"]))
})

test('every command is in a block that names its language', () => {
  const unnamed = PAGES.flatMap((page) =>
    examplesOf(page)
      .filter(
        ({ language, text }) => language === '' && /^(\$|(curl|docker|node|npm|npx|sluice) )/m.test(text),
      )
      .map(({ text }) => `${page}: ${text}`),
  )
  expect(unnamed).toEqual([])
})

test('the commands in the tables of the command line take what they are given there', async () => {
  const commands = ['docs/guides/command-line.md', 'docs/operating/command-line-operators.md'].flatMap(
    inlineCommandsOf,
  )
  expect(commands.length).toBeGreaterThan(10)
  const problems = await twoAtATime(commands, async (command) => {
    const { url, requestCount, close } = await rejectingCluster()
    const directory = mkdtempSync(path.join(tmpdir(), 'sluice-examples-'))
    const env = { ...process.env, SLUICE_URL: url, SLUICE_DATA_DIR: directory, XDG_STATE_HOME: directory }
    const program = command.replace('sluice', `"${process.execPath}" "${CLI}"`)
    const { stdout, stderr, code } = await outputOf(`${program} </dev/null`, env)
    close()
    rmSync(directory, { recursive: true, force: true })
    // A command that was understood sends a request, says that its data directory has no cluster, or succeeds with output.
    const output = stdout + stderr
    const wasUnderstood =
      requestCount() > 0 || output.includes(directory) || (code === undefined && stdout !== '')
    const hasUsageErrorOrStack = /^error: |^ +at .*:\d+:\d+\)?$/m.test(output)
    return wasUnderstood && !hasUsageErrorOrStack ? [] : [`${command}: ${output}`]
  })
  expect(problems.flat()).toEqual([])
})

/** Commands within the text and the tables of a page. */
function inlineCommandsOf(page: string): readonly string[] {
  const text = textOf(page).replaceAll(/^```[^]*?^```$/gm, '')
  return [...text.matchAll(/`(sluice [^`]+)`/g)]
    .map(([, command]) => command!)
    .filter((one) => !/…|[A-Z]{3}/.test(one))
}

/** Rejects every request with an error that is not retriable, and counts the requests. */
async function rejectingCluster(): Promise<{
  readonly url: string
  readonly requestCount: () => number
  readonly close: () => void
}> {
  let requestCount = 0
  const refusal = {
    status: 'failure',
    code: 'ROUTE_NOT_FOUND',
    message: 'not here',
    retriable: false,
    outcome: 'no',
  }
  const server = http.createServer((request, response) => {
    requestCount++
    request.resume()
    response.writeHead(404, { 'content-type': 'application/json' }).end(JSON.stringify(refusal))
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  const close = (): void => {
    server.close()
    server.closeAllConnections()
  }
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requestCount: () => requestCount,
    close,
  }
}

/** So that none waits for the processes of all others until its time is over. */
async function twoAtATime<T, R>(items: readonly T[], run: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = []
  const rest = items.entries()
  const work = async (): Promise<void> => {
    for (const [place, item] of rest) results[place] = await run(item)
  }
  await Promise.all([work(), work()])
  return results
}

/** What a shell command prints, whatever its exit code. */
function outputOf(command: string, env = process.env): Promise<Output> {
  const ended = promisify(execFile)('sh', ['-c', command], { env, cwd: ROOT, timeout: 60_000 })
  return ended.catch((error: unknown) => error as Output)
}

test('what the pages run with npm is there, and takes the options that are given there', async () => {
  const pattern = /\bnpm run ([\w:-]+)(?: -w ([\w/]+))?(?: -- ([^`|#\n]+))?/g
  const runs = PAGES.flatMap((page) => [...textOf(page).matchAll(pattern)])
  expect(new Set(runs.map(([command]) => command.trim())).size).toBeGreaterThan(20)
  const problems: string[] = []
  /** The arguments of all documented runs of a program, which are tried in one start. */
  const argsByProgram = new Map<string, Set<string>>()
  for (const [command, script, workspace = '.', args] of runs) {
    const { scripts } = JSON.parse(textOf(`${workspace}/package.json`)) as { scripts: Record<string, string> }
    const program = scripts[script!]?.split(' && ').at(-1)
    if (program === undefined) problems.push(`${command}: there is no such script`)
    else if (args === undefined || args.includes('…')) continue
    else if (script !== 'jest') {
      const start = `cd ${workspace} && ${program}`
      argsByProgram.set(start, (argsByProgram.get(start) ?? new Set<string>()).add(args.trim()))
    } else if (!isThere(args.trim())) problems.push(`${command}: there is no such test`)
  }
  await twoAtATime([...argsByProgram], async ([start, documented]) => {
    if ((await usageProblemOf(`${start} ${[...documented].join(' ')}`)) === undefined) return
    // Options of different runs may exclude each other.
    for (const args of documented) {
      const problem = await usageProblemOf(`${start} ${args}`)
      if (problem !== undefined) problems.push(problem)
    }
  })
  expect(problems).toEqual([])
})

/** A program rejects the first option that it does not know, before it does anything. */
async function usageProblemOf(command: string): Promise<string | undefined> {
  const { stderr } = await outputOf(`${command} --no-such-option`)
  const [, rejected] = /unknown option '(.*?)'/i.exec(stderr) ?? []
  return rejected === '--no-such-option' ? undefined : `${command}: ${stderr}`
}

/** @param start of the path of a file or folder */
function isThere(start: string): boolean {
  const { dir, base } = path.parse(path.join(ROOT, start))
  return existsSync(dir) && readdirSync(dir).some((name) => name.startsWith(base))
}

/** The command with the ids that earlier calls were answered, in place of those of the page. */
function withIdsOf(said: string, command: string): string {
  const lastOf = (pattern: RegExp): string | undefined => [...said.matchAll(pattern)].at(-1)?.[1]
  let result = command
  for (const field of ['producer_id', 'consumer_id']) {
    const id = lastOf(new RegExp(`"${field}":(\\d+)`, 'g'))
    if (id !== undefined) result = result.replace(new RegExp(`(${field}(?:=|": ?))\\d+`), `$1${id}`)
  }
  const ackIds = [...new Set([...said.matchAll(/"ack_id":"(.*?)"/g)].map(([, id]) => id!))]
  return result.replace(/"ack_ids":\["(\d+\.\d+)[^"]*"\]/, (whole, place: string) => {
    const id = ackIds.find((ackId) => ackId.startsWith(place)) ?? ackIds[Number(place.split('.')[1])]
    return id === undefined ? whole : `"ack_ids":["${id}"]`
  })
}
