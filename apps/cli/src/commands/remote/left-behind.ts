import type { ResponseOf } from '@sluice/contracts'

export type LeftBehind = NonNullable<ResponseOf<'deregisterConsumer'>['left_behind']>

export function leftBehindText({ delayed, waiting, failed, accuracy }: LeftBehind): string {
  return `${accuracy === 'exact' ? '' : 'at least '}${delayed} delayed, ${waiting} waiting and ${failed} failed jobs`
}
