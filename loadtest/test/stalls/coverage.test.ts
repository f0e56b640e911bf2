import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { API } from '@sluice/contracts'
import { KAFKA_APIS } from '@sluice/e2e'
import { CASES, EXEMPTIONS } from '../../src/stalls/cases/index.js'

const LIBS = fileURLToPath(new URL('../../../libs', import.meta.url))
/** These run in no service, or have no periodic work that can wait. */
const OTHER_PACKAGES = new Set(['bullmq', 'client', 'foundation', 'postgres', 'raft'])
/** It runs the named tasks. */
const TASK_RUNNER = 'broker/background-tasks'

/** A broker's tasks have names. Other periodic work is named after its package and file. */
function tasksIn(file: string, source: string): string[] {
  const named = Array.from(source.matchAll(/\bname: '([^']+)',[^{}]*?\beveryMs\b/g), ([, name]) => name!)
  return /\b(sharedInterval|setInterval)\(/.test(source) && file !== TASK_RUNNER ? [...named, file] : named
}

function declaredTasks(): string[] {
  return readdirSync(LIBS)
    .filter((lib) => !OTHER_PACKAGES.has(lib))
    .flatMap((lib) =>
      readdirSync(path.join(LIBS, lib, 'src'), { recursive: true, encoding: 'utf8' })
        .filter((file) => file.endsWith('.ts') && !file.startsWith('testing'))
        .flatMap((file) =>
          tasksIn(
            `${lib}/${path.basename(file, '.ts')}`,
            readFileSync(path.join(LIBS, lib, 'src', file), 'utf8'),
          ),
        ),
    )
}

const declared = [...Object.keys(API), ...KAFKA_APIS.map(({ name }) => `Kafka ${name}`), ...declaredTasks()]
const covered = CASES.flatMap(({ covers }) => covers)

test('the stall test has a case for every HTTP operation, Kafka API and background task, or says why not', () => {
  // See "Add a case to the event-loop stall test" in docs/internals/recipes.md.
  expect(declared.filter((name) => !covered.includes(name) && !(name in EXEMPTIONS))).toEqual([])
})

test('every case and exemption names something that exists, and nothing has both', () => {
  expect([...covered, ...Object.keys(EXEMPTIONS)].filter((name) => !declared.includes(name))).toEqual([])
  expect(covered.filter((name) => name in EXEMPTIONS)).toEqual([])
})

test('the cases have distinct names', () => {
  expect(new Set(CASES.map(({ name }) => name)).size).toBe(CASES.length)
})

test('a new task and a new timer are found', () => {
  const source = "[{ name: 'sweep', isIdle, everyMs: 5, run }, { name: 'no task' }, sharedInterval(5, run)]"
  expect(tasksIn('broker/new', source)).toEqual(['sweep', 'broker/new'])
})
