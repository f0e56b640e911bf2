import type { ResponseOf } from '@sluice/contracts'
import { counted } from '../../terminal/amount-text.js'

export type LeftBehind = NonNullable<ResponseOf<'deregisterConsumer'>['left_behind']>

export function leftBehindText({ delayed, waiting, failed, accuracy }: LeftBehind): string {
  return `${accuracy === 'exact' ? '' : 'at least '}${delayed} delayed, ${waiting} waiting and ${counted(failed, 'failed job')}`
}
