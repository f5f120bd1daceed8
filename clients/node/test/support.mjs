import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

export const direct = process.env.LEADERSHIP_TEST_MODE === 'direct'

/** The options of a test that concerns nodes. */
export const needsNodes = { skip: direct }

/** With this TTL, a test that had to wait for a keepalive or an expiry would time out. Direct mode allows only a minute. */
export const ttl = direct ? 60_000 : 3_600_000

const children = new Set(), directories = []

export function temporary() {
  directories.push(mkdtempSync(join(tmpdir(), 'leadership-')))
  return directories.at(-1)
}

/** Resolves to the first truthy result of a condition. */
export async function until(what, condition) {
  for (const deadline = Date.now() + 90_000; Date.now() < deadline; await delay(20)) {
    const result = await condition()
    if (result) return result
  }
  throw new Error(`gave up waiting for ${what}`)
}

export function deferred() {
  const parts = {}
  parts.promise = new Promise(resolve => { parts.resolve = resolve })
  return parts
}

/** Starts a process. `line(prefix)` resolves to the rest of the next line of its output that has the prefix. */
export function start(command, args, options = {}) {
  const child = spawn(command, args, options), lines = []
  children.add(child)
  child.said = ''
  child.exited = once(child, 'close').then(([code]) => {
    children.delete(child)
    return code
  })
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input }).on('line', line => {
      lines.push(line)
      child.said += `${line}\n`
    })
  }
  child.line = async prefix => {
    await until(`"${prefix}" from ${command} ${args}`, () => lines.some(line => line.startsWith(prefix)) || !children.has(child))
    const index = lines.findIndex(line => line.startsWith(prefix))
    if (index < 0) throw new Error(`${command} ${args} exited without printing "${prefix}":\n${child.said}`)
    return lines.splice(index, 1)[0].slice(prefix.length).trim()
  }
  return child
}

export function program(name, ...args) {
  return start(process.execPath, [fileURLToPath(new URL(`programs/${name}`, import.meta.url)), ...args])
}

/** Runs an ES module that has all of the package's exports as `leadership`. */
export function script(source) {
  return start(process.execPath, ['--input-type=module', '-e', `import * as leadership from '@omnirelay/leadership'\n${source}`])
}

export async function stopAll() {
  for (const child of [...children].reverse()) {
    child.kill()
    await child.exited
  }
  for (const directory of directories) rmSync(directory, { recursive: true, force: true })
}

process.on('exit', () => { for (const child of children) child.kill() })

/** Returns the first block of JavaScript in a page of the checkout that contains a text. */
export function printed(page, text) {
  const blocks = readFileSync(join(process.env.CHECKOUT, page), 'utf8').matchAll(/^```js\n(.*?)^```/gms)
  return [...blocks].find(block => block[1].includes(text))[1]
}
