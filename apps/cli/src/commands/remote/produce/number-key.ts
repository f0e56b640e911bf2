/** A larger exponent stays an exponent, so that a short number cannot become a huge key. */
const EXPONENT_MAX = 1000

/**
 * Returns the same key for every spelling of a JSON number, such as `12`, `12.0` and `1.2e1`. It works on the digits,
 * because a double would merge large ids.
 */
export function numberKey(source: string): string {
  const [, sign = '', whole = '', fraction = '', power = '0'] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(
    source,
  )!
  const padded = (whole + fraction).replace(/^0+/, '')
  const digits = padded.replace(/(?<!0)0+$/, '')
  if (digits === '') return '0'
  const exponent = BigInt(power) + BigInt(padded.length - digits.length - fraction.length)
  const shift = Number(exponent)
  if (Math.abs(shift) > EXPONENT_MAX) return `${sign}${digits}e${exponent}`
  if (shift >= 0) return sign + digits + '0'.repeat(shift)
  const text = digits.padStart(1 - shift, '0')
  return `${sign}${text.slice(0, shift)}.${text.slice(shift)}`
}
