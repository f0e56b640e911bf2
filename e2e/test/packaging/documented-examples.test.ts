import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals'
import { messageOf } from '@sluice/foundation'
import { program as drills } from '../../src/drills/program.js'
import { CLI } from '../../src/harness/cli-program.js'
import {
  commandsOf,
  type Example,
  examplesIn,
  examplesOf,
  pagesOf,
  ROOT,
  stepsOf,
  textOf,
} from './documented-code.js'
import { ReaderSession } from './reader-session.js'

/** Commands that another file runs, each with the code in that file that does it. */
const RUN_ELSEWHERE: readonly (readonly [command: RegExp, file: string, code: string])[] = [
  [/^npm ci\b/, '.ci/run', 'npm ci'],
  [/^npm pack\b/, 'e2e/test/packaging/packed-package.ts', "'npm', 'pack'"],
  [/^(npm install|cd)\b/, 'e2e/test/packaging/packed-package.ts', "'npm', 'install'"],
  [/^np(m|x sluice) start\b/, 'e2e/test/packaging/package.test.ts', "'sluice', 'start'"],
  [/^SLUICE_NTP_SERVERS=/, 'libs/service/test/clock-sync.test.ts', 'SLUICE_NTP_SERVERS:'],
  [/^curl -N\b/, 'e2e/test/simulated/api/streams.test.ts', '/consumer/stream?'],
  [/\bsluice key\b/, 'e2e/test/api/access-control.test.ts', "'key', 'create'"],
  [/\bSLUICE_KEY=/, 'e2e/test/api/access-control.test.ts', 'SLUICE_KEY:'],
  [/^OTEL_/, 'e2e/test/operating/tracing.test.ts', 'OTEL_EXPORTER_OTLP_ENDPOINT:'],
  [
    /^SLUICE_CLUSTER_SECRET_FILE=/,
    'e2e/test/operating/cluster-secret.test.ts',
    'SLUICE_CLUSTER_SECRET_FILE:',
  ],
  [/^SLUICE_TLS_/, 'e2e/test/operating/tls.test.ts', 'SLUICE_TLS_CERT_FILE:'],
  [/--ca-file\b/, 'e2e/test/operating/tls.test.ts', "'--ca-file'"],
  [/^npx sluice recover plan\b/, 'e2e/test/faults/forced-recovery.test.ts', "['recover', 'plan'"],
  [/^npx sluice recover apply\b/, 'e2e/test/faults/forced-recovery.test.ts', "documented('recover apply'"],
  [/^sluice upgrade-postgres\b/, 'e2e/test/upgrade/upgraded-postgres.test.ts', "['upgrade-postgres']"],
  [/^python manage\.py sluice_worker\b/, 'e2e/test/python/django-example.test.ts', "'sluice_worker'"],
  [
    /^python -m sluice worker\b/,
    'clients/python/tests/recovery/test_worker_command.py',
    '"sluice", "worker"',
  ],
  [/^npx sluice relay\b/, 'e2e/src/drills/bank/running-bank.ts', "'relay', '--database-url'"],
  [/^export SLUICE_FORWARD_SECRETS=/, 'e2e/test/api/forward.test.ts', 'SLUICE_FORWARD_SECRETS:'],
  [/^npx sluice forward\b/, 'e2e/src/harness/forward-process.ts', "'forward', topic"],
  [/^sluice backup --url\b/, 'e2e/test/operating/online-backup.test.ts', "['backup', '--url'"],
  [/^sluice backup \//, 'e2e/test/operating/backup.test.ts', "documented('sluice backup /'"],
  [/^sluice restore\b/, 'e2e/test/operating/backup.test.ts', "documented('sluice restore /'"],
  [/^sluice run\b/, 'e2e/test/packaging/single-processes.test.ts', "'run', name, '--settings'"],
  [/^sluice start --address\b/, 'e2e/test/packaging/machines.test.ts', "documented('sluice start"],
  [/^sluice health --fault-tolerant\b/, 'e2e/test/packaging/machines.test.ts', "documented('sluice health"],
  [/^sluice broker remove \S+ --force/, 'e2e/test/packaging/machines.test.ts', "documented('sluice broker"],
  [
    /^sluice broker maintenance 1 --/,
    'e2e/test/packaging/machines.test.ts',
    'sluice broker maintenance 1 --',
  ],
  [/^sluice backup cluster-backup/, 'e2e/test/packaging/machines.test.ts', "documented('sluice backup"],
  [/^install --/, 'e2e/test/packaging/machines.test.ts', "documented('install --"],
  [/^useradd\b/, 'e2e/hosts/drill.sh', 'useradd --system sluice'],
  [/^sudo -u postgres createuser\b/, 'e2e/hosts/drill.sh', 'createuser sluice'],
  [
    /^sudo -u postgres createdb\b/,
    'e2e/hosts/drill.sh',
    'createdb --owner sluice --encoding UTF8 --locale C',
  ],
]

const NOT_RUN: readonly RegExp[] = [
  // They need Kubernetes or a Docker engine. docker-image.test.ts follows the procedures with stand-ins.
  /^(kubectl|helm|docker)\b/,
  // They are run by hand once for each release; tests read the files that they write.
  /^node (scripts\/pack-build|e2e\/dist\/checks\/surface\/main)\.js\b/,
  // Whole test runs and measurements. The last test of this file checks their names and options.
  /^(npm (test|run)|\.ci\/run)\b/,
]
const LANGUAGES_RUN = ['sh', 'js', 'sql', 'console']

const isRunHere = (command: string): boolean =>
  ![...RUN_ELSEWHERE.map(([pattern]) => pattern), ...NOT_RUN].some((pattern) => pattern.test(command))

const PAGES = pagesOf()
const COMMANDS = PAGES.flatMap(examplesOf)
  .filter(({ language }) => ['sh', 'console'].includes(language))
  .flatMap(commandsOf)

/** This section changes the cluster's brokers and settings, so it gets its own cluster. */
const [ROLES] = /^## Try each role$[^]*?(?=^## )/m.exec(textOf('README.md'))!

function runnableOf(page: string): readonly Example[] {
  // The generated reference shows each request in isolation, with made-up ids.
  if (page.startsWith('docs/reference/')) return []
  return examplesIn(textOf(page).replace(ROLES, '')).filter(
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

/** The other pages show output from clusters with faults, which this cluster cannot reproduce. */
const SHOWS_REAL_OUTPUT = /^(README|docs\/(start|concepts|guides)\/)/

/** The files that the NestJS recipe leaves to the reader. The mailer terminates its own process in the middle of a job. */
const NEST_PROJECT = {
  'package.json': '{ "type": "module" }',
  'tsconfig.json': JSON.stringify({
    compilerOptions: {
      module: 'nodenext',
      target: 'es2023',
      strict: true,
      skipLibCheck: true,
      experimentalDecorators: true,
      emitDecoratorMetadata: true,
      types: ['node'],
      typeRoots: [path.join(ROOT, 'node_modules/@types')],
    },
  }),
  'mailer.ts': `
    import { setTimeout } from 'node:timers/promises'
    export class Mailer {
      async send(name: string) {
        process.kill(process.pid, 'SIGTERM')
        await setTimeout(300)
        console.log('welcomed', name)
      }
    }`,
}

// Nothing is seeded or reset between pages, so each page finds what the earlier pages have left.
describe('in reading order on one cluster, the examples of', () => {
  let session: ReaderSession
  beforeAll(async () => {
    session = await ReaderSession.start()
    await session.linkRecipePackages()
  }, 300_000)
  afterEach(() => session.stopWorkers())
  afterAll(() => session.close())

  test.each(PAGES.filter((page) => runnableOf(page).length > 0))('%s do what the page says', async (page) => {
    for (const example of runnableOf(page)) {
      if (example.language === 'js') await session.runProgram(example.text)
      else if (example.language === 'sql') await session.runSql(example.text)
      else {
        const steps = stepsOf(example).filter(({ command }) => isRunHere(command))
        // Background jobs must stay in one shell with the commands that use them.
        if (/ &$/m.test(example.text)) await session.runCommand(steps.map((step) => step.command).join('\n'))
        else
          for (const { command, output } of steps)
            await session.runCommand(command, SHOWS_REAL_OUTPUT.test(page) ? output : [])
      }
    }
    expect(await session.stopWorkers()).toEqual([])
  })

  test('NestJS compile, start a worker, and finish its job after SIGTERM', async () => {
    const sources = examplesOf('docs/guides/recipes.md').filter(({ language }) => language === 'ts')
    expect(sources).toHaveLength(2)
    for (const { text } of sources) session.save(`nest/${/^\/\/ (\S+)/.exec(text)![1]!}`, text)
    for (const [file, text] of Object.entries(NEST_PROJECT)) session.save(`nest/${file}`, text)
    await session.runCommand(`"${path.join(ROOT, 'node_modules/.bin/tsc')}" -p nest >&2`)
    await session.runCommand('npx sluice produce welcomes ada --dedup-key ada')
    // After its hooks, Nest ends the process with the signal that it received.
    await session.runCommand('node nest/main.js || test $? = 143', ['welcomed ada'])
    await session.runCommand("curl -s 'localhost:8080/topics/welcomes/jobs/key:ada?group=workers'", [
      '…"state":"completed"…',
    ])
  })
})

describe("in the README's roles,", () => {
  const [program, ...blocks] = examplesIn(ROLES)
  const [clients, addition, health, loadTest] = blocks.map(stepsOf)
  let session: ReaderSession
  beforeAll(async () => {
    session = await ReaderSession.start()
  }, 300_000)
  afterEach(() => session.stopWorkers())
  afterAll(() => session.close())

  test('every command has a test', () => {
    expect(blocks.map((block) => stepsOf(block).length)).toEqual([1, 2, 3, 1])
  })

  test('a producer publishes, a consumer consumes, and an operator adds a broker and sees all three dead', async () => {
    await session.runProgram(program!.text)
    await session.startCommand(/`(npx sluice broker [^`]+)`/.exec(ROLES)![1]!, 'A broker is waiting')
    for (const { command, output } of [...clients!, ...addition!]) await session.runCommand(command, output)
    expect(await session.stopWorkers()).toEqual([])
    const [list, ...cleanup] = health!
    await session.awaitOutput(list!.command, list!.output)
    for (const { command, output } of cleanup) await session.runCommand(command, output)
  })

  test('the load test passes, and writes its report', async () => {
    const { scripts } = JSON.parse(textOf('package.json')) as { scripts: unknown }
    session.save('package.json', JSON.stringify({ scripts }))
    const { command, output } = loadTest![0]!
    // The session can replace the default port only if the command names it.
    await session.runCommand(`${command} --url http://127.0.0.1:8080`, output)
    await expect(session.runCommand('grep -q "<svg" report/index.html')).resolves.toBeUndefined()
  })
})

test.each(RUN_ELSEWHERE)('the documented command %s is run by %s', (pattern, file, code) => {
  expect(COMMANDS).toContainEqual(expect.stringMatching(pattern))
  expect(textOf(file)).toContain(code)
})

test('the `sluice` commands that are not run here have only subcommands and options that exist', async () => {
  const commands = COMMANDS.filter((command) => !isRunHere(command)).flatMap(
    (command) =>
      /(?:^|\s)sluice ([a-z][^#>|\n]*)/.exec(command.replace(/^(sudo|kubectl|helm|python) [^]*/, ''))?.[1] ??
      [],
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

test("the commands in the CLI's tables accept their documented arguments", async () => {
  const commands = [
    ...new Set(
      ['docs/guides/rebalancing.md', 'docs/operating/command-line-operators.md'].flatMap(inlineCommandsOf),
    ),
  ]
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
  const rejection = {
    status: 'failure',
    code: 'ROUTE_NOT_FOUND',
    message: 'not here',
    retriable: false,
    outcome: 'no',
  }
  const server = http.createServer((request, response) => {
    requestCount++
    request.resume()
    response.writeHead(404, { 'content-type': 'application/json' }).end(JSON.stringify(rejection))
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

/** Maps items with a concurrency of two, so that no process times out while it competes for the CPU. */
async function twoAtATime<T, R>(items: readonly T[], run: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = []
  const rest = items.entries()
  const work = async (): Promise<void> => {
    for (const [place, item] of rest) results[place] = await run(item)
  }
  await Promise.all([work(), work()])
  return results
}

function outputOf(command: string, env = process.env): Promise<Output> {
  const ended = promisify(execFile)('sh', ['-c', command], { env, cwd: ROOT, timeout: 60_000 })
  return ended.catch((error: unknown) => error as Output)
}

test('the documented npm scripts exist, and accept their documented options', async () => {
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
    else if (args === undefined || /…|<name>|--help/.test(args)) continue
    else if (script !== 'jest' && script !== 'test:all') {
      const [subcommand = ''] = /^(drill|bench)$/.test(script!) ? (/^[a-z][\w-]*/.exec(args) ?? []) : []
      const start = `cd ${workspace} && ${program} ${subcommand}`
      const options = args.slice(subcommand.length).trim()
      argsByProgram.set(start, (argsByProgram.get(start) ?? new Set<string>()).add(options))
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
  const line = `${command} --no-such-option`
  const drillArgs = DRILL.exec(line)?.[1]
  const stderr = drillArgs === undefined ? (await outputOf(line)).stderr : await drillErrorOf(drillArgs)
  const [, rejected] = /unknown option '(.*?)'/i.exec(stderr) ?? []
  return rejected === '--no-such-option' ? undefined : `${command}: ${stderr}`
}

const DRILL = /^cd \. && (?:node e2e\/dist\/drills\/main\.js|npm run --silent drill --) (.*)$/

/** Parses in this process, because the drills take seconds to load. */
async function drillErrorOf(args: string): Promise<string> {
  const words = (await outputOf(`printf '%s\\n' ${args}`)).stdout.trimEnd().split('\n')
  for (const command of [drills, ...drills.commands]) command.configureOutput({ writeErr: () => undefined })
  expect(words.at(-1)).toBe('--no-such-option')
  try {
    drills.parse(words, { from: 'user' })
    return ''
  } catch (error) {
    return messageOf(error)
  }
}

function isThere(start: string): boolean {
  const { dir, base } = path.parse(path.join(ROOT, start))
  return existsSync(dir) && readdirSync(dir).some((name) => name.startsWith(base))
}
