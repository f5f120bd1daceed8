// Keeps passwords out of the package's own messages. The service masks the text that it stores.
const password = /(:\/\/[^\s:/]{0,256}:)\S{1,2048}(?=@)|(password ?= ?)(?:\\?'[^']{0,2048}'|[^\s&]+)/gi

export function masked(text: string): string {
  return text.replace(password, '$1$2***')
}

/** Returns at most `limit` bytes. A value that the cut would split is dropped, because half a credential cannot be recognized. */
export function shortened(text: string, limit: number): string {
  const bytes = Buffer.from(masked(text))
  const start = new TextDecoder().decode(bytes.subarray(0, limit), { stream: true }) // drops a split character
  return bytes.length <= limit ? start : start.replace(/([:=])\S*$/, '$1')
}
