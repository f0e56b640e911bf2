/** What the server's processes see: no locale, time zone or PG setting of the machine reaches them. */
export const CHILD_ENVIRONMENT: Readonly<Record<string, string>> = {
  PATH: '/usr/local/bin:/usr/bin:/bin',
  LC_ALL: 'C',
  TZ: 'UTC',
  // Settings of the GNU C library; others ignore them. A statement copies a large batch several times. By default that memory
  // goes back to the system after each statement, and getting it again takes a quarter of the server's time.
  MALLOC_MMAP_THRESHOLD_: '4194304',
  MALLOC_TRIM_THRESHOLD_: '16777216',
}
