const swapped = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16()

/** Returns the name and bytes of each encoding in which editors and shells save text. */
export function savedAs(text: string): readonly (readonly [string, Buffer])[] {
  return [
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-16, as PowerShell writes it', Buffer.from(`\ufeff${text}`, 'utf16le')],
    ['big-endian UTF-16', swapped(`\ufeff${text}`)],
    ['the line ends of Windows', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['the line ends of old Macs', Buffer.from(text.replaceAll('\n', '\r'))],
  ]
}
