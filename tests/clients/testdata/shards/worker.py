"""worker.py COUNT KEYS serves the set orders, as main.go describes. With the argument "recipe", it runs recipe.py instead."""

import json
import signal
import socketserver
import sys
import threading
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

import leadership
import recipe

orders = None if sys.argv[1] == "recipe" else leadership.Shards("orders", int(sys.argv[1]))
owns = orders.owns if orders else recipe.owns


def key_of(environ):
    return None if environ["PATH_INFO"] == "/owned" else environ["PATH_INFO"].encode("latin-1")


def app(environ, start_response):
    start_response("200 OK", [])
    return [b"python3" if key_of(environ) else json.dumps(list(filter(owns, json.loads(sys.argv[2])))).encode()]


class Server(socketserver.ThreadingMixIn, WSGIServer):
    daemon_threads = True


class Handler(WSGIRequestHandler):
    def log_message(self, *_):
        pass


server = make_server("127.0.0.1", 0, orders.wsgi(app, key=key_of) if orders else app, Server, Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
address, stop = f"127.0.0.1:{server.server_port}", threading.Event()
print(f"listening on {address};", flush=True)
if orders:
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    orders.run(address=address, stop=stop)
    print("drained", flush=True)
    sys.stdin.read()
else:
    recipe.serve(address)
