import express, { type Request } from 'express'
import { authorityOf, Guard, once, run } from '@omnirelay/leadership'

const outcome = await once('billing/migrate', 'v42', async lease => lease.attempt)
export const attempt: number = outcome.ran ? outcome.result : 0
// @ts-expect-error: there is a result only if the work ran here
export const unchecked: number = outcome.result
// @ts-expect-error: only the lease of a job has a key
await run('billing/eu', lease => lease.key)
// @ts-expect-error: a job needs the id of one scope
await once({ kind: 'tenant' }, 'v42', () => {})

const guard = new Guard('marks')
express()
  .use(guard.middleware('billing/eu'))
  .post('/:region', guard.middleware<Request>(request => `billing/${request.params.region}`), (request, response) => {
    response.json(authorityOf(request).fence)
  })
