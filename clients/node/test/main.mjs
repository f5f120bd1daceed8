// Runs the test files whose names contain the argument, in one process and on one cluster or store.
// ci/clients-node starts it.
import { readdirSync } from 'node:fs'
import { after, describe } from 'node:test'
import { close } from '@omnirelay/leadership'
import { startCluster, startStore } from './cluster.mjs'
import { direct, stopAll } from './support.mjs'

const all = readdirSync(new URL('.', import.meta.url)).filter(name => name.endsWith('.test.mjs') && name.includes(process.argv[2] ?? ''))
if (all.length === 0) throw new Error(`no test file matches ${process.argv[2]}`)
const inDirectMode = /^(child|failure|job|lapse|lock|run|shards|shards-callers|shards-churn|sharing|stuck|take)\./
const files = all.filter(name => direct ? inDirectMode.test(name) : name !== 'child.test.mjs')
if (files.length === 0) process.exit()
const suites = await Promise.all(files.map(name => import(`./${name}`)))

await (direct ? startStore() : startCluster())
// A test that fails may leave its campaign running.
after(() => close().then(stopAll).then(() => setTimeout(() => process.exit(1), 30_000).unref()))
suites.forEach((suite, i) => describe(files[i], { concurrency: 4, timeout: 900_000 }, suite.default))
