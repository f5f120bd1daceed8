"""The requests whose delayed copies could undo later ones."""

from unittest import mock

import leadership
from leadership._nodes import Nodes, Unavailable
from leadership._options import Json

from .support import LONG_TTL, PATIENCE, ClusterCase, background


class DelayedCopyTest(ClusterCase):
    def test_openings_and_back_offs_keep_their_base_until_it_is_too_old(self) -> None:
        sent: dict[str, list[Json]] = {"stands": [], "rests": [], "ready": []}
        real, runs = Nodes.post, iter([lambda: 1 / 0, self.stop.set])

        def post(nodes: Nodes, path: str, body: Json, wait: float = 0) -> Json:
            if kind := next((name for name in sent if body.get(name)), None):
                sent[kind].append(dict(body))
                if len(sent[kind]) == 1:
                    raise Unavailable
                if len(sent[kind]) == 2:
                    raise leadership.Refused("too-old", f"send it again with this revision: {body.get('base', 0) + 1}", "base")
            return real(nodes, path, body, wait)

        with mock.patch.object(Nodes, "post", post), self.assertLogs("leadership"):
            background(lambda: leadership.run(self.scope, lambda _: next(runs)(), ttl=LONG_TTL, stop=self.stop)).result(PATIENCE)
        for first, retry, new, *_ in sent.values():
            self.assertGreater(first["base"], 0)
            self.assertEqual(retry, first)
            self.assertEqual(new["base"], first["base"] + 1)
            self.assertNotEqual(new["requestId"], first["requestId"])
