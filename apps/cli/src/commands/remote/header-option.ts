import { InvalidArgumentError, Option } from 'commander'

type Headers = Readonly<Record<string, string>>

/** Returns the repeatable flag `--header`, whose value is an object of all headers. */
export function headerOption(description: string): Option {
  return new Option('--header <name=value>', `${description}; may be repeated`).argParser(addHeader)
}

function addHeader(text: string, others: Headers | undefined): Headers {
  const at = text.indexOf('=')
  if (at > 0) return { ...others, [text.slice(0, at)]: text.slice(at + 1) }
  throw new InvalidArgumentError('It must have the form name=value.')
}
