import path from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals'
import { commandsOf, type Example, examplesIn, ROOT, stepsOf, textOf } from './documented-code.js'
import { isRunHere } from './documented-commands.js'
import { NEST_TSCONFIG } from './nest-config.js'
import { ReaderSession } from './reader-session.js'

const LANGUAGES_RUN = ['sh', 'js', 'sql', 'console']

/** This section of the README changes the cluster's brokers and settings, so it gets its own cluster. */
const ROLES = /^## Try each role$[^]*?(?=^## )/m

/** The README and the guides. The other pages show output from clusters with faults, which this cluster cannot reproduce. */
export const USER_PAGES = /^(README|docs\/(start|concepts|guides)\/)/

/** The files that the NestJS recipe leaves to the reader. The mailer terminates its own process in the middle of a job. */
const NEST_PROJECT = {
  'package.json': '{ "type": "module" }',
  'tsconfig.json': NEST_TSCONFIG,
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

/** Terminates its process once two jobs are running, and fails it if a third starts. The job that `SLOW` names finishes last. */
const SHARED_MAILER = `
  import { once } from 'node:events'
  import { setTimeout } from 'node:timers/promises'
  const terminated = once(process, 'SIGTERM')
  let count = 0
  export class Mailer {
    async send(text) {
      if (++count === 2) process.kill(process.pid, 'SIGTERM')
      if (count > 2) process.exit(1)
      await terminated
      await setTimeout(text === process.env.SLOW ? 300 : 0)
      console.log('sent', text)
    }
  }`

/** Runs a named case. The tests of the last release pass one that excuses its intended breaks. */
type CaseRunner = (name: string, body: () => Promise<void>) => Promise<void>

const runStrictly: CaseRunner = (_, body) => body()

/** Defines the tests that run the examples of the pages under `root` against the current library and cluster. */
export function describeExamples(root: string, pages: readonly string[], runCase = runStrictly): void {
  describePages(root, pages, runCase)
  describeRoles(ROLES.exec(textOf('README.md', root))![0], runCase)
}

function describePages(root: string, pages: readonly string[], runCase: CaseRunner): void {
  // Nothing is seeded or reset between pages, so each page finds what the earlier pages have left.
  describe('in reading order on one cluster, the examples of', () => {
    let session: ReaderSession
    beforeAll(async () => {
      session = await ReaderSession.start()
      await session.linkRecipePackages()
    }, 300_000)
    afterEach(() => session.stopWorkers())
    afterAll(() => session.close())

    test.each(pages.filter((page) => runnableOf(root, page).length > 0))(
      '%s do what the page says',
      async (page) => {
        await expect(followPage(session, root, page, runCase)).resolves.toBeUndefined()
      },
    )

    async function compileNestRecipe(): Promise<void> {
      const sources = examplesIn(textOf('docs/guides/recipes.md', root)).filter(
        ({ language }) => language === 'ts',
      )
      expect(sources).toHaveLength(2)
      for (const { text } of sources) session.save(`nest/${/^\/\/ (\S+)/.exec(text)![1]!}`, text)
      for (const [file, text] of Object.entries(NEST_PROJECT)) session.save(`nest/${file}`, text)
      await session.runCommand(`"${path.join(ROOT, 'node_modules/.bin/tsc')}" -p nest >&2`)
    }

    test('NestJS compile, start a worker, and finish its job after SIGTERM', () =>
      runCase('NestJS', async () => {
        await compileNestRecipe()
        await session.runCommand('npx sluice produce welcomes ada --dedup-key ada')
        // After its hooks, Nest ends the process with the signal that it received.
        await session.runCommand('node nest/main.js || test $? = 143', ['welcomed ada'])
        await session.runCommand("curl -s 'localhost:8080/topics/welcomes/jobs/key:ada?group=workers'", [
          '…"state":"completed"…',
        ])
      }))

    // A released recipe may have only one worker.
    if (root === ROOT)
      test('NestJS start no job in either module after SIGTERM', async () => {
        await compileNestRecipe()
        session.save('nest/mailer.js', SHARED_MAILER)
        const topics = ['welcomes', 'farewells']
        for (const topic of topics)
          await session.runCommand(`printf '${`${topic}\\n`.repeat(3)}' | npx sluice produce ${topic}`)
        for (const slow of topics)
          await session.runCommand(`SLOW=${slow} node nest/main.js || test $? = 143`, [
            'sent welcomes',
            'sent farewells',
          ])
      })
  })
}

/** Runs the examples of a page. Then checks that its workers stop cleanly, and that the outputs match their comments. */
export async function followPage(
  session: ReaderSession,
  root: string,
  page: string,
  runCase: CaseRunner,
): Promise<void> {
  for (const [i, example] of runnableOf(root, page).entries())
    await runCase(`${page}, example ${i + 1}`, () => runExample(session, page, example))
  await runCase(`${page}, outputs`, async () => {
    expect([...(await session.stopWorkers()), ...session.outputs.takeMismatches()]).toEqual([])
  })
}

async function runExample(session: ReaderSession, page: string, example: Example): Promise<void> {
  if (example.language === 'js') return session.runProgram(example.text)
  if (example.language === 'sql') return session.runSql(example.text)
  const steps = stepsOf(example).filter(({ command }) => isRunHere(command))
  // Background jobs must stay in one shell with the commands that use them.
  if (/ &$/m.test(example.text)) return session.runCommand(steps.map((step) => step.command).join('\n'))
  for (const { command, output } of steps)
    await session.runCommand(command, USER_PAGES.test(page) ? output : [])
}

function describeRoles(roles: string, runCase: CaseRunner): void {
  describe("in the README's roles,", () => {
    const [program, ...blocks] = examplesIn(roles)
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

    test('a producer publishes, a consumer consumes, and an operator adds a broker and sees all three dead', () =>
      runCase('README.md, roles', async () => {
        await session.runProgram(program!.text)
        await session.startCommand(/`(npx sluice broker [^`]+)`/.exec(roles)![1]!, 'A broker is waiting')
        for (const { command, output } of [...clients!, ...addition!])
          await session.runCommand(command, output)
        expect(await session.stopWorkers()).toEqual([])
        const [list, ...cleanup] = health!
        await session.awaitOutput(list!.command, list!.output)
        for (const { command, output } of cleanup) await session.runCommand(command, output)
      }))

    test('the load test passes, and writes its report', async () => {
      const { scripts } = JSON.parse(textOf('package.json')) as { scripts: unknown }
      session.save('package.json', JSON.stringify({ scripts }))
      const { command, output } = loadTest![0]!
      // The session can replace the default port only if the command names it.
      await session.runCommand(`${command} --url http://127.0.0.1:8080`, output)
      await expect(session.runCommand('grep -q "<svg" report/index.html')).resolves.toBeUndefined()
    })
  })
}

function runnableOf(root: string, page: string): readonly Example[] {
  // The generated reference shows each request in isolation, with made-up ids.
  if (page.startsWith('docs/reference/')) return []
  return examplesIn(textOf(page, root).replace(ROLES, '')).filter(
    (example) =>
      LANGUAGES_RUN.includes(example.language) &&
      (!['sh', 'console'].includes(example.language) || commandsOf(example).some(isRunHere)),
  )
}
