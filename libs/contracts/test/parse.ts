import type { Operation } from '@sluice/contracts'

/** Returns a function that validates a request body for an operation, as its route does. */
export function bodyParser<Request>(
  { request }: Operation<Request>,
  params: object = {},
): (body: unknown) => Request {
  return (body) => request.parse({ params, query: {}, body })
}
