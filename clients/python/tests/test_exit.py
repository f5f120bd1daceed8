"""What the end of the process waits for, and what it logs. Its waits are shortened."""

from .shard_support import SetCase
from .support import LONG_TTL, PATIENCE

PROGRAM = f"""
import sys, threading, time, leadership
from leadership import _holder, _shard_campaign
name, lost, options, _shard_campaign._EXIT_WITHIN = sys.argv[1], *map(eval, sys.argv[2:])
_holder.Holder.exit_within, began = 0.1, threading.Barrier(4)

def hang(*_):
    began.wait()
    threading.Event().wait()

def lock():
    with leadership.lead(f"test/{{name}}/lock", ttl={LONG_TTL}):
        hang()

shards = leadership.Shards(name, 1, ttl={LONG_TTL})
for call in (
    lambda: shards.run(lost=lambda *_: lost(), **options),
    lambda: leadership.run(f"test/{{name}}/run", hang, ttl={LONG_TTL}),
    lambda: leadership.once(f"test/{{name}}/job", "k", hang, ttl={LONG_TTL}),
    lock,
):
    threading.Thread(target=call, daemon=True).start()
began.wait()
while not shards.owns("k"):
    time.sleep(0.01)
"""

SAVES, HANGS = "lambda: time.sleep(1) or print('saved')", "threading.Event().wait"


class ExitTest(SetCase):
    def exit(self, lost: str, options: str, default: float) -> str:
        program = self.python(PROGRAM, self.name, lost, options, str(default))
        self.assertEqual(program.wait(), 0, program.output)
        for other in "run", "job", "lock":
            self.assertIn(f"abandoning the work for {self.scope}/{other}, which has not finished within 0.1 s", program.output)
        return program.output

    def assert_saved(self, output: str) -> None:
        self.assertIn("saved", output)
        self.assertNotIn("shard/", output)
        self.assertIsNone(self.statuses()[0].get("leader"))

    def test_shards_get_longer_than_other_work(self) -> None:
        self.assert_saved(self.exit(SAVES, "{}", PATIENCE))

    def test_shards_get_their_grace(self) -> None:
        self.assert_saved(self.exit(SAVES, f"dict(grace={PATIENCE})", 0))

    def test_an_abandoned_shard_is_named(self) -> None:
        self.assertIn(f"abandoning the work for shard/{self.name}/0000", self.exit(HANGS, "{}", 0.2))

    def test_a_short_grace_ends_the_wait(self) -> None:
        self.assertIn("within 0.2 s", self.exit(HANGS, "dict(grace=0.2, linger=0)", 3 * PATIENCE))
