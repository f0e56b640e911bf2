import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { PassThrough } from 'node:stream'
import { promisify } from 'node:util'
import { expect, test } from '@jest/globals'
import { messageOf } from '@sluice/foundation'
import type { Command } from 'commander'
import { createProgram } from '../../../apps/cli/src/command-line.js'
import { createCommandContext } from '../../../apps/cli/src/commands/command-context.js'
import { program as drills } from '../../src/drills/program.js'
import { CLI } from '../../src/harness/cli-program.js'
import { commandsOf, examplesOf, pagesOf, ROOT, textOf } from './documented-code.js'
import { isRunHere, RUN_ELSEWHERE } from './documented-commands.js'
import { describeExamples } from './example-suites.js'

const PAGES = pagesOf()
const COMMANDS = PAGES.flatMap(examplesOf)
  .filter(({ language }) => ['sh', 'console'].includes(language))
  .flatMap(commandsOf)

interface Output {
  readonly stdout: string
  readonly stderr: string
  /** The exit code of a command that failed, or `null` if a signal ended it. */
  readonly code?: number | null
}

describeExamples(ROOT, PAGES)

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
    const host = { env: {}, stdout: new PassThrough(), stderr: new PassThrough() }
    const program = createProgram(createCommandContext(host as unknown as NodeJS.Process)).hook(
      'preAction',
      () => {
        throw new Error('no option was rejected')
      },
    )
    const error = await parseErrorOf(program, `${command} --no-such-option`)
    return [command, error.split('\n')[0]]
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
      [
        'docs/guides/rebalancing.md',
        'docs/guides/troubleshooting.md',
        'docs/operating/command-line-operators.md',
      ].flatMap(inlineCommandsOf),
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
  const stderr =
    drillArgs === undefined ? (await outputOf(line)).stderr : await parseErrorOf(drills, drillArgs)
  const [, rejected] = /unknown option '(.*?)'/i.exec(stderr) ?? []
  return rejected === '--no-such-option' ? undefined : `${command}: ${stderr}`
}

const DRILL = /^cd \. && (?:node e2e\/dist\/drills\/main\.js|npm run --silent drill --) (.*)$/

/** Parses in this process, because starting a program for each command would take far longer. */
async function parseErrorOf(program: Command, args: string): Promise<string> {
  const words = (await outputOf(`printf '%s\\n' ${args}`)).stdout.trimEnd().split('\n')
  throwUsageErrors(program)
  expect(words.at(-1)).toBe('--no-such-option')
  try {
    await program.parseAsync(words, { from: 'user' })
    return ''
  } catch (error) {
    return messageOf(error)
  }
}

function throwUsageErrors(command: Command): void {
  command.exitOverride().configureOutput({ writeErr: () => undefined })
  for (const subcommand of command.commands) throwUsageErrors(subcommand)
}

function isThere(start: string): boolean {
  const { dir, base } = path.parse(path.join(ROOT, start))
  return existsSync(dir) && readdirSync(dir).some((name) => name.startsWith(base))
}
