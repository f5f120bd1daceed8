"""Makes a platform's wheel from the pure one, by adding omnirelay as its command and as the child of direct mode.

usage: platform_wheel.py PURE-WHEEL GOOS/GOARCH PROGRAM-DIRECTORY
"""

import base64
import hashlib
import pathlib
import stat
import sys
import zipfile

# The program is linked statically, so one wheel serves glibc and musl. `pip --platform` compares tags literally, and would
# take the pure wheel for a tag that is not listed.
LINUX = ("manylinux2014", "manylinux_2_17", "manylinux_2_28", "manylinux_2_34", "musllinux_1_1", "musllinux_1_2")
TAGS = {
    "linux/amd64": ".".join(f"{tag}_x86_64" for tag in LINUX),
    "linux/arm64": ".".join(f"{tag}_aarch64" for tag in LINUX),
    "darwin/amd64": "macosx_12_0_x86_64",
    "darwin/arm64": "macosx_12_0_arm64",
}
# It is inside the package, because the directory of scripts cannot be found after `pip install --target`.
PROGRAM = "leadership/omnirelay-direct"
# The pure wheel has no command, which would hide an omnirelay that was installed in another way.
COMMAND = pathlib.Path(__file__).with_name("_omnirelay_command.py")


def convert(pure: pathlib.Path, tags: str, built: pathlib.Path) -> None:
    with zipfile.ZipFile(pure) as source:
        files = {name: source.read(name) for name in source.namelist()}
    (info,) = (name.removesuffix("/RECORD") for name in files if name.endswith(".dist-info/RECORD"))
    del files[f"{info}/RECORD"]
    files = {PROGRAM: (built / "omnirelay-direct").read_bytes(), COMMAND.name: COMMAND.read_bytes(), **files}
    files[f"{info}/entry_points.txt"] = f"[console_scripts]\nomnirelay = {COMMAND.stem}:main\n".encode()
    for licence in sorted(path for path in (built / "licences").rglob("*") if path.is_file()):
        files[f"{info}/licenses/{licence.relative_to(built / 'licences')}"] = licence.read_bytes()
    kept = [line for line in files[f"{info}/WHEEL"].decode().splitlines() if line and not line.startswith(("Tag:", "Root-Is-"))]
    lines = [*kept, "Root-Is-Purelib: false", *(f"Tag: py3-none-{tag}" for tag in tags.split("."))]
    files[f"{info}/WHEEL"] = "".join(f"{line}\n" for line in lines).encode()
    record = "".join(f"{name},sha256={digest(data)},{len(data)}\n" for name, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    with zipfile.ZipFile(pure.with_name(pure.name.replace("-any.whl", f"-{tags}.whl")), "w") as wheel:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (stat.S_IFREG | (0o755 if name == PROGRAM else 0o644)) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)


def digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")


if __name__ == "__main__":
    convert(pathlib.Path(sys.argv[1]), TAGS[sys.argv[2]], pathlib.Path(sys.argv[3]))
