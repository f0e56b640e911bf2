import Type from 'typebox'
import { List, Strict, Text } from '../../definition/response.js'

/** The optional `warnings` of a response. @param codes describes each code that can occur */
export const Warnings = (codes: string, description: string) =>
  Type.Optional(List(Strict({ code: Text(codes), message: Text('The warning, for a log.') }), description))

export const SETTING_WITHHELD =
  '`SETTING_WITHHELD`: a setting that was never set is not applied, usually because of the stored messages.'

export const RETENTION_KEPT_LONGER =
  '`RETENTION_KEPT_LONGER`: a longer period of the topic or of a group applies.'
