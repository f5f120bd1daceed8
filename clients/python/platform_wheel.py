"""Makes a platform's wheel from the pure one, by adding the program of direct mode.

usage: platform_wheel.py PURE-WHEEL GOOS/GOARCH PROGRAM-DIRECTORY
"""

import base64
import hashlib
import pathlib
import stat
import sys
import zipfile

# The program is linked statically, so one wheel serves glibc and musl.
TAGS = {
    "linux/amd64": "manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    "linux/arm64": "manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    "darwin/amd64": "macosx_12_0_x86_64",
    "darwin/arm64": "macosx_12_0_arm64",
}
# It is inside the package, because the directory of scripts cannot be found after `pip install --target`.
PROGRAM = "leadership/omnirelay-direct"


def convert(pure: pathlib.Path, tags: str, built: pathlib.Path) -> None:
    with zipfile.ZipFile(pure) as source:
        files = {name: source.read(name) for name in source.namelist()}
    (info,) = (name.removesuffix("/RECORD") for name in files if name.endswith(".dist-info/RECORD"))
    del files[f"{info}/RECORD"]
    files = {PROGRAM: (built / "omnirelay-direct").read_bytes(), **files}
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
