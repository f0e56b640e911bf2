import { filterOf, type MessageFilter, toFilterJson } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import { InvalidArgumentError, Option } from 'commander'

const EXAMPLE = `'{"headers": {"type": "order.paid"}}'`

/** Its value is a `MessageFilter`. */
export function filterOption(description: string): Option {
  return new Option('--filter <json>', description).argParser(parseFilter)
}

export type GroupFilterFlag = MessageFilter | 'none'

export function groupFilterOption(): Option {
  return filterOption(
    `receive only the messages whose headers and key match, such as ${EXAMPLE}; the filter of a group cannot change; none drops that of a replaced group`,
  ).argParser((text, earlier: GroupFilterFlag | undefined) =>
    text === 'none' && earlier === undefined ? text : parseFilter(text, earlier),
  )
}

export function groupFilterOf(flag: GroupFilterFlag | undefined): MessageFilter | null | undefined {
  return flag === 'none' ? null : flag
}

function parseFilter(text: string, earlier: GroupFilterFlag | undefined): MessageFilter {
  if (earlier !== undefined)
    throw new InvalidArgumentError('Pass --filter once, with all fields in one object.')
  try {
    return filterOf(toFilterJson(JSON.parse(text.trim())))
  } catch (error) {
    const problem = error instanceof SyntaxError ? `It must be JSON such as ${EXAMPLE}` : messageOf(error)
    throw new InvalidArgumentError(`${problem}.`)
  }
}
