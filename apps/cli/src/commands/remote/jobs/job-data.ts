import { type Job, type Sluice, SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { jsonText, printableLines } from '../../../terminal/printable.js'
import { MessageOutput } from '../consume/message-output.js'
import type { MessageContext } from '../message-context.js'
import type { RemoteFlags } from '../remote-command.js'
import { EXIT, fail } from './job-outcome.js'

interface DataCall {
  readonly sluice: Sluice
  readonly job: Job
  readonly flags: RemoteFlags & { readonly group: string }
  readonly context: MessageContext
}

type Data = Omit<ResponseOf<'getJobData'>, 'status'>

/** Prints a job's value. A file or a pipe receives its exact bytes, without a line break after them. */
export async function showData(call: DataCall): Promise<void> {
  const { flags, context } = call
  const data = await readData(call)
  if (data === undefined) return
  const { message, message_base64: base64 = '' } = data
  if (flags.json === true) context.say(jsonText(data))
  else if (!context.process.stdout.isTTY) {
    const output = new MessageOutput(context.process.stdout)
    await output.write(message ?? Buffer.from(base64, 'base64'))
    await output.end()
  } else if (message !== undefined) context.say(printableLines(message))
  else throw new Error('the value is not UTF-8: redirect the output to a file, or pass --json')
}

/** Returns `undefined` after reporting that the job has no data. */
async function readData({ sluice, job, flags, context }: DataCall): Promise<Data | undefined> {
  const path = `/topics/${job.topic}/jobs/${encodeURIComponent(job.id)}/data?group=${encodeURIComponent(flags.group)}`
  try {
    const { status: _status, ...data } = await sluice.request('GET', path)
    return data
  } catch (error) {
    if (!(error instanceof SluiceError) || error.code !== 'JOB_DATA_NOT_FOUND') throw error
    fail(context, EXIT.unknown, error.message)
    return undefined
  }
}
