import { PROBLEMS } from '@sluice/contracts'
import { isErrorCode } from '@sluice/domain'
import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js'
import addFormats from 'ajv-formats'
import { type ApiDocument, type Operation, operationsOf } from './api-document.js'
import type { MadeRequest } from './request-maker.js'
import type { GivenAnswer } from './sent-request.js'

const DOCUMENT = 'openapi.json'

/** Compares answers with the OpenAPI document. */
export class AnswerCheck {
  readonly #ajv = new Ajv2020({ strict: false, allErrors: true })
  /** Codes that only some operations have. */
  readonly #listedCodes: ReadonlySet<string>
  readonly #validators = new Map<object, ValidateFunction>()

  constructor(document: ApiDocument) {
    addFormats.default(this.#ajv)
    const responses = operationsOf(document).flatMap((operation) => Object.values(operation.responses))
    this.#listedCodes = new Set(responses.flatMap((response) => response['x-error-codes'] ?? []))
    this.#ajv.addSchema({ $id: DOCUMENT, components: document.components })
  }

  /** What an answer has that the document does not say, or an answer must not have at all; undefined when nothing. */
  faultOf({ method, operation }: MadeRequest, answer: GivenAnswer): string | undefined {
    const { status, mediaType, text } = answer
    if (status === 500) return 'an error of our own'
    if (method === 'HEAD') return text === '' ? undefined : 'a HEAD request got a body'
    const isOther = method !== operation.method
    if (isOther && status < 400) return 'a method that the document does not have was taken'
    const documented = responseOf(operation, status)
    if (documented === undefined) return 'the document does not have this status'
    const content = documented.content[mediaType]
    if (content === undefined) return `the document does not have the media type ${mediaType}`
    let body: unknown = text
    if (mediaType.endsWith('json'))
      try {
        body = JSON.parse(text)
      } catch {
        return 'the answer is no JSON'
      }
    if (status >= 400) {
      const { code } = body as { readonly code?: unknown }
      if (statusOf(code) !== status) return 'the status is not that of the error code'
      const isListed = documented['x-error-codes']?.includes(String(code)) === true
      if (!isOther && !isListed && this.#listedCodes.has(String(code)))
        return `the document does not have ${String(code)} for this operation`
    }
    const validate = this.#validatorOf(content.schema)
    return validate(body) ? undefined : this.#ajv.errorsText(validate.errors, { dataVar: 'answer' })
  }

  #validatorOf(schema: object): ValidateFunction {
    const known = this.#validators.get(schema)
    if (known !== undefined) return known
    const text = JSON.stringify(schema).replaceAll('"#/components/', `"${DOCUMENT}#/components/`)
    const validate = this.#ajv.compile(JSON.parse(text) as object)
    this.#validators.set(schema, validate)
    return validate
  }
}

/** `default` is what failures are that have no entry of their own. */
function responseOf({ responses }: Operation, status: number): Operation['responses'][string] | undefined {
  return responses[status] ?? (status >= 400 ? responses['default'] : undefined)
}

/** As the table of error codes in docs/guides/http.md has it. */
function statusOf(code: unknown): number | undefined {
  return isErrorCode(code) ? PROBLEMS[code].status : undefined
}
