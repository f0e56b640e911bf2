import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { ErrorCode as KafkaErrorCode } from '@sluice/kafka-protocol'

const root = fileURLToPath(new URL('../../..', import.meta.url))

interface Page {
  readonly file: string
  readonly text: string
}

const pages: readonly Page[] = ['.', 'docs', 'libs', 'apps']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: folder !== '.', encoding: 'utf8' }).map((file) =>
      join(folder, file),
    ),
  )
  .filter((file) => file.endsWith('.md') && !file.includes('node_modules'))
  .map((file) => ({ file, text: readFileSync(join(root, file), 'utf8') }))

/** The Raft library's pages name files relative to `libs/raft` and `libs/raft/src`. */
function basesOf(file: string): readonly string[] {
  const [parent, name] = file.split('/')
  return parent === 'libs' ? ['.', join(parent, name!), join(parent, name!, 'src')] : ['.']
}

test('every file and folder of the project that a page names exists', () => {
  const folders = readdirSync(root)
  const named = pages.flatMap(({ file, text }) =>
    [...text.matchAll(/`((?:[\w.-]+\/)+[\w.-]*)`/g)]
      .map(([, path]) => ({ file, path: path! }))
      .filter(
        ({ path }) =>
          path.endsWith('/') || /\.(?:ts|js|sql)$/.test(path) || folders.includes(path.split('/')[0]!),
      ),
  )
  expect(named.length).toBeGreaterThan(30)
  const exists = ({ file, path }: { readonly file: string; readonly path: string }): boolean =>
    /^(?:node_modules|\.sluice)\//.test(path) ||
    basesOf(file).some((base) =>
      existsSync(join(root, base, path.replace('/dist/', '/src/').replace(/(?<=\/src\/.*)\.js$/, '.ts'))),
    )
  expect(named.filter((one) => !exists(one))).toEqual([])
})

/** Names of macOS, of Node, of pnpm, of a test, of `@sluice/raft`, of an export, of `sluice relay` and of the HTTP API's warnings. */
const OTHERS = [
  'F_FULLFSYNC',
  'NODE_ENV',
  'NODE_EXTRA_CA_CERTS',
  'NODE_OPTIONS',
  'NODE_USE_ENV_PROXY',
  'HTTPS_PROXY',
  'HTTP_PROXY',
  'NO_PROXY',
  'SLUICE_TEST_PACKAGE',
  'SLUICE_TEST_CELERY_PYTHON',
  'SLUICE_TEST_CLIENT_PYTHON',
  'SLUICE_TEST_CRASHES',
  'SLUICE_TEST_FULL_SIZE',
  'SLUICE_TEST_PYTHON',
  'SLUICE_TEST_POSTGRES_BINARIES',
  'SLUICE_TEST_SEED',
  'BENCH_SMOKE',
  'STORE_SEEDS',
  'ROLLING_RESTARTS',
  'NODE_REPLACED',
  'DATABASE_SCHEMA',
  'DIGEST_FORMAT',
  'RUNNING_LEVELS',
  'ERR_PNPM_IGNORED_BUILDS',
  'OUTBOX_DATABASE_URL',
  'DEDUP_GROUP_NOT_FOUND',
  'KAFKA_GROUP_REPLAY',
  'MESSAGES_SKIPPED',
  'JOBS_LEFT_BEHIND',
  'JOBS_RERUN',
  'PAUSE_INHERITED',
  'RETENTION_KEPT_LONGER',
  'RETENTION_MAY_RETURN',
  'SETTING_WITHHELD',
  // Django's settings
  'CONN_MAX_AGE',
  'INSTALLED_APPS',
]
/** OpenTelemetry's library reads its own settings. */
const OF_OPENTELEMETRY = /^OTEL_/
const BREAKS = /^### Breaks\n[^]*?(?=^#)/gm

test('every setting and error code that a page names exists', () => {
  const settings = readFileSync(join(root, '.env.example'), 'utf8').matchAll(/^#?([A-Z][A-Z\d_]*)=/gm)
  const codes = readFileSync(join(root, 'docs/reference/error-codes.md'), 'utf8').matchAll(
    /^\| `([A-Z_]+)` /gm,
  )
  const known = new Set(
    [...settings, ...codes].map(([, name]) => name!).concat(OTHERS, Object.keys(KafkaErrorCode)),
  )
  const named = pages
    .filter(({ file }) => !file.startsWith('libs/'))
    // The changelog's breaks list the names that no longer exist.
    .map(({ file, text }) => ({ file, text: file === 'CHANGELOG.md' ? text.replaceAll(BREAKS, '') : text }))
    .flatMap(({ file, text }) =>
      [...text.matchAll(/`([A-Z]+(?:_[A-Z]+)+)(?:=[^`]*)?`/g)].map(([, name]) => ({ file, name: name! })),
    )
  expect(named.length).toBeGreaterThan(50)
  expect(named.filter(({ name }) => !known.has(name) && !OF_OPENTELEMETRY.test(name))).toEqual([])
})
