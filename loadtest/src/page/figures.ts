const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const short = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 })

export function rateText(perSecond: number): string {
  return whole.format(perSecond)
}

/** Formats a latency. Below 100 ms it has two significant digits, because more would not be reproducible. */
export function millisecondsText(milliseconds: number): string {
  return milliseconds < 100 ? short.format(milliseconds) : whole.format(milliseconds)
}
