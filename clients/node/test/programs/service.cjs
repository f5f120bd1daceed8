// service.cjs DIRECTORY: a guarded Express service in two workers of cluster mode. Each has its own port, so a test can choose.
const cluster = require('node:cluster')
const express = require('express')
const { authorityOf, Guard } = require('@omnirelay/leadership')

if (cluster.isPrimary) {
  cluster.fork()
  cluster.fork()
} else {
  const server = express()
    .use(new Guard(process.argv[2], { patience: 200 }).middleware('ledger'))
    .post('/', (request, response) => response.end())
    .post('/hang', request => {
      console.log('hanging')
      authorityOf(request).signal.addEventListener('abort', () => console.log('overtaken'))
    })
    .listen({ host: '127.0.0.1', port: 0, exclusive: true }, () => {
      console.log(`listening http://127.0.0.1:${server.address().port} ${process.pid}`)
    })
}
