/** HTML or SVG that is already escaped. */
export class Markup {
  readonly source: string

  constructor(source: string) {
    this.source = source
  }
}

export type Part = string | number | Markup | readonly Part[]

/**
 * A template tag that escapes every interpolated value except other `Markup`, also inside double-quoted attributes.
 * Text from a server, a file name or a user therefore cannot inject HTML.
 */
export function markup(template: TemplateStringsArray, ...parts: readonly Part[]): Markup {
  return new Markup(String.raw({ raw: template }, ...parts.map(sourceOf)))
}

function sourceOf(part: Part): string {
  if (part instanceof Markup) return part.source
  return typeof part === 'object' ? part.map(sourceOf).join('') : escapeText(String(part))
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
}

function escapeText(text: string): string {
  return text.replaceAll(/[&<>"']/g, (character) => ENTITIES[character]!)
}
