import { options } from 'preact'

/** It omits tabs, line breaks and the directional marks, which right-to-left text needs and which reverse no letters. */
// oxlint-disable-next-line no-control-regex -- the pattern is meant to match control characters
const CONTROLS = /[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g

/** Replaces each control character with its JSON escape, such as `\u202e`. */
export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** Escapes every text node that is rendered from now on, so that no page can forget to. Attributes stay unchanged. */
export function escapeRenderedText(): void {
  options.vnode = (node: { props: unknown }) => {
    if (typeof node.props === 'string') node.props = escapeControls(node.props)
  }
}
