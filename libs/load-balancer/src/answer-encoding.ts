import type { IncomingMessage } from 'node:http'
import { gzip } from 'node:zlib'
import type { Answer } from './answer.js'

/** Gives an answer the form in which it goes to its client. Calls `done` once, perhaps before it returns. */
export type AnswerEncoding = (
  answer: Answer,
  request: Pick<IncomingMessage, 'headers'>,
  done: (encoded: Answer) => void,
) => void

export const identity: AnswerEncoding = (answer, _request, done) => done(answer)

/** A smaller answer takes one packet, compressed or not. */
const GZIP_BYTES_MIN = 1024
/** Higher levels make JSON smaller by a few percent only. */
const GZIP_LEVEL = 1

/** Compresses answers for clients that take gzip, outside the event loop. */
export const gzipWhereTaken: AnswerEncoding = (answer, { headers }, done) => {
  if (answer.body.length < GZIP_BYTES_MIN) {
    done(answer)
    return
  }
  const plain = { ...answer, headers: [...answer.headers, 'vary', 'accept-encoding'] }
  if (!takesGzip(headers['accept-encoding'])) {
    done(plain)
    return
  }
  gzip(answer.body, { level: GZIP_LEVEL }, (error, body) =>
    done(
      error === null ? { ...plain, headers: [...plain.headers, 'content-encoding', 'gzip'], body } : plain,
    ),
  )
}

function takesGzip(acceptEncoding: string | string[] = ''): boolean {
  return String(acceptEncoding)
    .split(',')
    .some((encoding) => {
      const [name, quality = ''] = encoding.split(';')
      return name!.trim().toLowerCase() === 'gzip' && !/^\s*q=0(\.0*)?\s*$/i.test(quality)
    })
}
