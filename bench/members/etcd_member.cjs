// etcd's Node.js member in the idle row. Arguments: the election, the TTL in seconds, a server, and the directory of the package etcd3.
const [name, ttl, hosts, directory] = process.argv.slice(2)
const { Etcd3 } = require(directory)

new Etcd3({ hosts }).election(name, Number(ttl)).campaign(name).on('elected', () => console.log('acts'))
