/**
 * Writes what the documents say of the API from the code: docs/openapi.json, and the table of error codes in docs/guides/http.md.
 * With `--check` it writes nothing, and fails when one of them is out of date.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { format, resolveConfig } from 'prettier'
import { openApiDocument, PROBLEMS } from '../libs/contracts/dist/index.js'
import { ERROR_CODES } from '../libs/domain/dist/index.js'

const TABLE = /(?<=<!-- error codes: written by `npm run openapi` -->\n).*?(?=<!-- end of error codes -->)/s

const isCheck = process.argv.includes('--check')
const { version } = JSON.parse(read('package.json'))
update('docs/openapi.json', `${JSON.stringify(openApiDocument(version), undefined, 2)}\n`)
update('docs/guides/http.md', await withErrorCodes('docs/guides/http.md'))

async function withErrorCodes(path) {
  const text = read(path)
  if (!TABLE.test(text)) throw new Error(`${path} has no place for the table of error codes`)
  const rows = Object.entries(ERROR_CODES).map(
    ([code, { retriable, summary }]) =>
      `| \`${code}\` | ${PROBLEMS[code].status} | ${retriable ? 'yes' : ''} | ${summary} |`,
  )
  const table = ['', '| code | status | retriable | meaning |', '| --- | --- | --- | --- |', ...rows, '', '']
  const file = new URL(`../${path}`, import.meta.url)
  return format(
    text.replace(TABLE, () => table.join('\n')),
    { ...(await resolveConfig(file)), parser: 'markdown' },
  )
}

function update(path, text) {
  if (read(path) === text) return
  if (isCheck) {
    console.error(`${path} is out of date: npm run openapi`)
    process.exitCode = 1
  } else writeFileSync(new URL(`../${path}`, import.meta.url), text)
}

function read(path) {
  return readFileSync(new URL(`../${path}`, import.meta.url), 'utf8')
}
