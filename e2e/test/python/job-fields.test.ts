/** Compares the fields of a job's status in each client with those of the HTTP API. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { beforeAll, expect, test } from '@jest/globals'
import { type JobStatus, Sluice } from '@sluice/client'
import { API } from '@sluice/contracts'
import { jobJson } from '../../../apps/cli/src/commands/remote/jobs/job-text.js'
import { Programs, PYTHON } from './python.js'

const API_FIELDS = Object.keys(API.listJobs.response.properties.jobs.items.properties)

/** A job with every field of the API. Each value is different, and is valid JSON. */
const JOB = Object.fromEntries(API_FIELDS.map((name, at) => [name, String(at)]))

/** The fields that no client shows. Only `result()` reads `was_completed`. */
const HIDDEN = ['message_bytes', 'data_omitted', 'version', 'was_completed']

function differencesOf(names: readonly string[], omitted: readonly string[]): object {
  const expected = API_FIELDS.filter((name) => !HIDDEN.includes(name) && !omitted.includes(name))
  return {
    missing: expected.filter((name) => !names.includes(name)),
    unexpected: names.filter((name) => !expected.includes(name)),
  }
}

const NONE = { missing: [], unexpected: [] }

let status: JobStatus

beforeAll(async () => {
  const server = createServer((_, response) => {
    response
      .setHeader('content-type', 'application/json')
      .end(JSON.stringify({ status: 'success', job: JOB }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const sluice = new Sluice(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  try {
    status = await sluice.job('orders.1:0:1767225600000').status()
  } finally {
    await sluice.close()
    server.close()
  }
})

test("Node's status has each field of the API, under its name in camel case", () => {
  const keyOf = (name: string): string =>
    name === 'job_id' ? 'id' : name.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase())
  const values = new Map(Object.entries(status))
  // `data` is converted to an object with methods, and a field with an exact text is parsed from that.
  const expectedOf = (name: string): unknown =>
    `${name}_text` in JOB ? Number(JOB[`${name}_text`]) : JOB[name]
  const names = API_FIELDS.filter((name) =>
    name === 'data' ? values.has(name) : values.get(keyOf(name)) === expectedOf(name),
  )
  expect(differencesOf(names, [])).toEqual(NONE)
  expect(values.size).toBe(names.length)
})

test("the CLI's --json has each field of the API, under the same name", () => {
  // The CLI prints the exact texts as `progress` and `result`.
  expect(differencesOf(Object.keys(jobJson(status)), ['progress_text', 'result_text'])).toEqual(NONE)
})

test("Python's status has each field of the API, except those that it omits by design", async () => {
  const program =
    'import dataclasses, sluice; print(*(field.name for field in dataclasses.fields(sluice.JobStatus)))'
  const output = await new Programs().run([PYTHON, '-c', program])
  const names = output
    .trim()
    .split(' ')
    .map((name) => (name === 'id' ? 'job_id' : name))
  const inJobOrData = ['topic', 'group', 'key']
  const exactTexts = ['progress_text', 'result_text']
  const onlyInLists = ['name', 'dedup_key', 'message_preview', 'data', 'data_error']
  expect(differencesOf(names, [...inJobOrData, ...exactTexts, ...onlyInLists])).toEqual(NONE)
})
