import { Client } from '@omnirelay/leadership'

export const fence: Promise<number> = new Client({ ttl: 2000 }).lead('cache', lease => lease.fence, { wait: false })
// @ts-expect-error: durations are numbers
export const client = new Client({ ttl: '2s' })
