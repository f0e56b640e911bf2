import type { IncomingMessage } from 'node:http'
import { gzip } from 'node:zlib'
import type { Answer } from './answer.js'

/** Applies a content encoding to a response for its client. Calls `done` once, possibly synchronously. */
export type AnswerEncoding = (
  answer: Answer,
  request: Pick<IncomingMessage, 'headers'>,
  done: (encoded: Answer) => void,
) => void

export const identity: AnswerEncoding = (answer, _request, done) => done(answer)

/** Smaller responses are not compressed, because they already fit in one network packet. */
const GZIP_BYTES_MIN = 1024
/** The fastest gzip level. Higher levels shrink JSON by only a few percent more. */
const GZIP_LEVEL = 1

/** Compresses a response, off the event loop, if the client accepts gzip. */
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
