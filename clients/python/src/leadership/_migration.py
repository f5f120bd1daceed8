"""The SQL guard, for migration tools."""

import os
import shutil
import subprocess


def guard_sql() -> str:
    """Return the SQL that installs or upgrades the guard in PostgreSQL, as `omnirelay guard sql` prints it.

    Run it in one transaction and without parameters, as the owner of the tables that you want to guard.
    """
    # The shipped program comes first, because OMNIRELAY_PROGRAM may only be able to serve direct mode.
    shipped = os.path.join(os.path.dirname(__file__), "omnirelay-direct")
    program = shipped if os.path.exists(shipped) else os.environ.get("OMNIRELAY_PROGRAM") or shutil.which("omnirelay")
    if not program:
        raise FileNotFoundError("guard_sql needs omnirelay; install the wheel for this platform, or put omnirelay on the PATH")
    return subprocess.check_output([os.path.abspath(program), "guard", "sql"], encoding="utf-8", timeout=60)
