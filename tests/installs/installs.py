"""Uses the built packages as docs/start/install.md and docs/build/fencing.md say. ci/clients-installs runs it."""

import http.server
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path

ROOT, DIST, TOOLS = Path(__file__).resolve().parents[2], Path(os.environ["DIST"]), Path(os.environ["TOOLS"])
(MAIN,), (PROGRAM,) = DIST.glob("*-leadership-[0-9]*.tgz"), DIST.glob("*-linux-*.tgz")
NODE = f"PATH= {shutil.which('node')}"  # it must not find an omnirelay of this machine
PIP = f"{sys.executable} -m pip install -q --no-index --no-compile --find-links {DIST} omnirelay-leadership"
LOCK = "lead('a', () => 'locked', { store: process.env.DATABASE_URL }).catch(String)"
IMPORT = "import { lead, guardSql } from '@omnirelay/leadership'\n"


class EmptyRegistry(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_error(404)

    def log_message(self, *_: object) -> None:
        pass


def setUpModule() -> None:
    registry = unittest.enterModuleContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyRegistry))
    threading.Thread(target=registry.serve_forever, daemon=True).start()
    unittest.addModuleCleanup(registry.shutdown)
    home = unittest.enterModuleContext(tempfile.TemporaryDirectory())
    user = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root
    if user:
        shutil.chown(home, user)

    def control(*arguments: str) -> None:
        subprocess.run(["pg_ctl", "-s", "-D", "data", *arguments], cwd=home, user=user, check=True)

    control("init", "-o", "--no-sync --auth=trust --username=test --encoding=UTF8")
    control("start", "-l", "log", "-o", f"-F -k {home} -c listen_addresses= -c leadership.timeout=0")
    unittest.addModuleCleanup(control, "stop", "-m", "immediate")
    os.environ.update(PGHOST=home, PGUSER="test", PGDATABASE="postgres", DATABASE_URL=f"postgres://test@/postgres?host={home}")
    os.environ.update(npm_config_registry=f"http://127.0.0.1:{registry.server_port}", npm_config_noproxy="127.0.0.1")
    os.environ.update(npm_config_cache=f"{home}/npm", OMNIRELAY_PROGRAM="")


def printed(row: str) -> str:
    """Return the code in a table row of the page about fencing."""
    (code,) = re.findall(rf"(?m)^{row} \| (?:`` (.*) ``|`(.*)`)$", (ROOT / "docs/build/fencing.md").read_text())
    return "".join(code)


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory())) / "app"
        self.write("package.json", "{}")

    def write(self, name: str, text: str) -> None:
        (self.dir / name).parent.mkdir(parents=True, exist_ok=True)
        (self.dir / name).write_text(text)

    def sh(self, line: str, code: int = 0) -> str:
        done = subprocess.run(["bash", "-ec", line], cwd=self.dir, capture_output=True, text=True, timeout=900)
        self.assertEqual(done.returncode, code, f"{line}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def install_with_tools(self) -> None:
        self.sh(f"npm install {MAIN} {PROGRAM}; cp -aln {TOOLS}/node_modules . || cp -an {TOOLS}/node_modules .")


class Installation(Case):
    def check_command(self, command: str) -> None:
        self.assertIn("leadership_fence", self.sh(f"{command} guard sql"))
        self.sh(f"{command} run --store $DATABASE_URL --scope b -- sh -c 'kill -PIPE $$'", 141)

    def test_npm_accepts_its_lock_file(self) -> None:
        self.sh(f"npm install {MAIN}; npm ci; npm install {PROGRAM}; npm ci")
        self.check_command("npx --no omnirelay")

    def test_a_lock_file_of_a_mac_works_on_linux(self) -> None:
        self.sh(f"tar -xzf {PROGRAM} package/package.json")
        manifest = json.loads((self.dir / "package/package.json").read_text())
        manifest.update(name="@omnirelay/leadership-darwin-arm64", os=["darwin"], cpu=["arm64"])
        self.write("package/package.json", json.dumps(manifest))
        self.write("package/omnirelay-direct", "#!/bin/sh\necho stand-in\n")
        mac = "npm install --os darwin --cpu arm64"
        self.sh(f"tar -czf mac.tgz package; {mac} {MAIN}; {mac} --save-optional ./mac.tgz {PROGRAM}")
        self.assertEqual(self.sh("node_modules/.bin/omnirelay"), "stand-in")
        self.sh("npm ci")
        self.check_command("node_modules/.bin/omnirelay")

    def test_the_tarball_for_a_registry_depends_on_the_programs(self) -> None:
        with tarfile.open(*DIST.glob("*-for-registry.tar.gz")) as tarball:
            tarball.extract("package/package.json", self.dir, filter="data")
        manifest = json.loads((self.dir / "package/package.json").read_text())
        self.assertEqual(list(manifest["optionalDependencies"].values()), [manifest["version"]] * 4)

    def test_pip_takes_the_program_for_a_named_platform(self) -> None:
        for tag in "manylinux2014", "manylinux_2_28", "musllinux_1_2":
            self.sh(f"{PIP} --platform {tag}_{platform.machine()} --only-binary=:all: --target {tag}")
            self.check_command(f"PYTHONPATH={tag} {tag}/bin/omnirelay")

    def test_the_pure_wheel_hides_no_other_omnirelay(self) -> None:
        self.sh(f"{PIP} --platform win_amd64 --only-binary=:all: --target pure; test ! -e pure/bin")

    def test_a_large_package_fails_the_build(self) -> None:
        for size, code in (17_000_000, 0), (17_000_001, 1):
            self.sh(f"truncate -s {size} large; {ROOT}/ci/clients-program --check-size {MAIN} large", code)


class Bundlers(Case):
    def test_a_moved_bundle_finds_the_program_or_names_the_setting(self) -> None:
        self.sh(f"npm install {MAIN} {PROGRAM}")
        self.write("app.mjs", f"{IMPORT}{LOCK}.then(console.log)")
        self.write("app.cjs", f"require('@omnirelay/leadership').{LOCK}.then(console.log)")
        self.write(
            "build.cjs",
            """const build = (entry, format, outfile) =>
              require('esbuild').buildSync({ entryPoints: [entry], bundle: true, platform: 'node', format, outfile })
            build('app.mjs', 'esm', 'dist/esbuild.mjs')
            build('app.mjs', 'cjs', 'dist/esbuild-import.cjs')
            build('app.cjs', 'cjs', 'dist/esbuild-require.cjs')
            const entry = { 'webpack-import': './app.mjs', 'webpack-require': './app.cjs' }
            require('webpack')({ entry, target: 'node', mode: 'production' }, (error, stats) => {
              if (error || stats.hasErrors() || stats.hasWarnings()) throw error ?? new Error(stats.toString())
            })""",
        )
        self.sh(f"NODE_PATH={TOOLS}/node_modules node build.cjs; cp -r dist ../alone; mkdir ../moved; mv dist node_modules ../moved")
        for name in "esbuild.mjs", "esbuild-import.cjs", "esbuild-require.cjs", "webpack-import.js", "webpack-require.js":
            with self.subTest(name):
                self.assertEqual(self.sh(f"{NODE} ../moved/dist/{name}"), "locked")
                self.assertRegex(self.sh(f"{NODE} ../alone/{name}"), "bundled.*OMNIRELAY_PROGRAM")
                self.assertEqual(self.sh(f"OMNIRELAY_PROGRAM=../moved/node_modules/.bin/omnirelay {NODE} ../alone/{name}"), "locked")

    def test_next_deploys_the_program(self) -> None:
        (settings,) = re.findall("`(outputFileTracingIncludes: .*?)`", (ROOT / "docs/start/install.md").read_text())
        self.install_with_tools()
        self.write("unused.txt", "")
        self.write("next.config.mjs", f"export default {{ output: 'standalone', {settings} }}")
        self.write("app/route.js", f"{IMPORT}export const POST = async () => new Response(await {LOCK})")
        self.sh(f"node_modules/.bin/next build; mv .next/standalone ..; rm -r node_modules; test ! -e ../standalone/unused.txt")
        self.write(  # server.js takes port 0 for its default
            "ask.cjs",
            """const { Server } = require('node:net'), { listen } = Server.prototype
            Server.prototype.listen = function () {
              return listen.call(this, 0, '127.0.0.1', async () => {
                console.log('answer:', await (await fetch(`http://127.0.0.1:${this.address().port}`, { method: 'POST' })).text())
                process.exit()
              })
            }""",
        )
        self.assertIn("answer: locked", self.sh(f"HOSTNAME=127.0.0.1 {NODE} -r ./ask.cjs ../standalone/server.js"))


class Guard(Case):
    """Each library writes under the fences 7, 8 and 7, and the guard must refuse the last write."""

    def setUp(self) -> None:
        super().setUp()
        self.sh("psql -c 'DROP SCHEMA IF EXISTS leadership_fence CASCADE; DROP TABLE IF EXISTS t; CREATE TABLE t (n int)'")

    def check_unaltered(self, program: str) -> None:
        source = self.sh(f"{program} guard sql")
        bodies = self.sh("""psql -Atc "SELECT json_agg(prosrc) FROM pg_proc WHERE pronamespace = 'leadership_fence'::regnamespace" """)
        self.assertEqual([body for body in json.loads(bodies) if body not in source], [])

    def check_writer(self, command: str) -> None:
        self.sh("""psql -c "SELECT leadership_fence.guard('t', require_fence => true)" """)
        before = int(self.sh("psql -Atc 'SELECT count(*) FROM t'"))
        self.assertEqual(self.sh(command), "LD003")
        self.assertEqual(int(self.sh("psql -Atc 'SELECT count(*) FROM t'")), before + 2)

    def test_node(self) -> None:
        self.install_with_tools()
        migrate = f"await db.transaction(async knex => {{ {printed('knex')} }})"
        self.write("up.mjs", f"{IMPORT}import k from 'knex'; const db = k({{ client: 'pg', connection: {{}} }}); {migrate}; db.destroy()")
        self.write("schema.prisma", 'generator c {\nprovider = "prisma-client-js"\n}\ndatasource d {\nprovider = "postgresql"\n}\n')
        # Prisma would download an engine that only its migrations need.
        self.sh(f"{NODE} up.mjs; PRISMA_SCHEMA_ENGINE_BINARY=/bin/false node_modules/.bin/prisma generate")
        self.check_unaltered("node_modules/.bin/omnirelay")
        libraries = {
            "Prisma": (
                "import { PrismaClient } from '@prisma/client'; import { PrismaPg } from '@prisma/adapter-pg'",
                "new PrismaClient({ adapter: new PrismaPg(pool), transactionOptions: { maxWait: 6e4, timeout: 6e4 } }).$transaction",
                "tx.$executeRaw`INSERT INTO t VALUES (1)`",
                "meta.driverAdapterError.cause.code",
            ),
            "Drizzle": (
                "import { sql } from 'drizzle-orm'; import { drizzle } from 'drizzle-orm/node-postgres'",
                "drizzle(pool).transaction",
                "tx.execute(sql`INSERT INTO t VALUES (1)`)",
                "cause.code",
            ),
            "Kysely": (
                "import { Kysely, PostgresDialect, sql } from 'kysely'",
                "new Kysely({ dialect: new PostgresDialect({ pool }) }).transaction().execute",
                "tx.insertInto('t').values({ n: 1 }).execute()",
                "code",
            ),
        }
        for name, (imports, begin, insert, code) in libraries.items():
            self.write(
                "write.mjs",
                f"""{imports}; import pg from 'pg'
                const pool = new pg.Pool()
                for (const n of [7, 8, 7]) {{
                  const lease = {{ scope: '{name}', fence: 2 ** 52 + n }}
                  await {begin}(async tx => {{ {printed(name)}; await {insert} }}).catch(error => console.log(error.{code}))
                }}
                await pool.end()""",
            )
            with self.subTest(name):
                self.check_writer("node write.mjs")

    def check_python(self, migration: str) -> None:
        self.write("up.py", f"import leadership\n{migration}")
        self.sh(f"{PIP} --target .; PATH= {sys.executable} up.py")
        self.check_unaltered("leadership/omnirelay-direct")
        self.write("write.py", ASYNCPG.format(admit=printed("asyncpg")))
        self.check_writer(f"{sys.executable} write.py")

    def test_django_and_asyncpg(self) -> None:
        self.check_python(DJANGO.format(migrate=printed("Django")))

    def test_alembic_and_asyncpg(self) -> None:
        self.check_python(ALEMBIC.format(migrate=printed("Alembic")))


DJANGO = """
from django.conf import settings
from django.db import connection, migrations
settings.configure(DATABASES=dict(default=dict(ENGINE="django.db.backends.postgresql", NAME="postgres")))
with connection.schema_editor() as editor:
    {migrate}.database_forwards("app", editor, None, None)
"""
ALEMBIC = """
import alembic.migration, alembic.operations, sqlalchemy
with sqlalchemy.create_engine("postgresql+psycopg://").begin() as connection:
    op = alembic.operations.Operations(alembic.migration.MigrationContext.configure(connection))
    {migrate}
"""
ASYNCPG = """
import asyncio, asyncpg, types
async def write(lease):
    connection = await asyncpg.connect()
    try:
        async with connection.transaction():
            {admit}
            await connection.execute("INSERT INTO t VALUES (1)")
    except asyncpg.PostgresError as error:
        print(error.sqlstate)
for n in 7, 8, 7:
    asyncio.run(write(types.SimpleNamespace(scope="a", fence=2**52 + n)))
"""

if __name__ == "__main__":
    unittest.main()
