import { createHash } from 'node:crypto'
import { mkdir, open, readdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

/**
 * Durably raises the high-water mark of a scope to a fence, and resolves to the mark.
 *
 * Each scope has a directory of empty files that are named after fences, and the highest is the mark. No file is ever
 * replaced, so several processes can do this at once without a lock.
 */
export async function raiseMark(directory: string, scope: string, fence: number): Promise<number> {
  const own = join(directory, createHash('sha256').update(scope).digest('hex')) // scopes may differ only in case
  await mkdir(own).catch((error: unknown) => { if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error })
  const fences = (await readdir(own)).map(Number).filter(Number.isSafeInteger), mark = Math.max(fence, ...fences)
  if (mark > fence) return mark
  await writeFile(join(own, String(fence)), '', { flag: 'a' })
  await Promise.all([flush(own), flush(directory), flush(dirname(directory)).catch(() => undefined)]) // the parent may be unreadable
  await Promise.all(fences.filter(lower => lower < fence).map(lower => rm(join(own, String(lower)), { force: true })))
  return mark
}

async function flush(directory: string): Promise<void> {
  const handle = await open(directory)
  await handle.sync().finally(() => handle.close())
}
