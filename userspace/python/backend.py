"""backend.py - builds the package for pip (PEP 517), with the standard library alone.

`python3 backend.py DIR` writes the wheel into DIR. The same sources give the same bytes.
"""
import base64
import hashlib
import io
import pathlib
import re
import sys
import tarfile
import zipfile

HERE = pathlib.Path(__file__).resolve().parent
VERSION = re.findall(r'^__version__ = "(.*)"', (HERE / "sluice/__init__.py").read_text("utf-8"), re.MULTILINE)[0]
NAME = f"sluice-{VERSION}"
METADATA = f"""\
Metadata-Version: 2.1
Name: sluice
Version: {VERSION}
Summary: Send, query and follow the market-data events of a Sluice cluster
License: Apache-2.0
Classifier: Typing :: Typed
Requires-Python: >=3.10
Provides-Extra: arrow
Provides-Extra: pandas
Provides-Extra: polars
Provides-Extra: sql
Requires-Dist: numpy; extra == "arrow" or extra == "pandas" or extra == "polars" or extra == "sql"
Requires-Dist: pyarrow>=15; extra == "arrow" or extra == "pandas" or extra == "polars" or extra == "sql"
Requires-Dist: pandas>=2.1; extra == "pandas"
Requires-Dist: polars>=1.2; extra == "polars"
Requires-Dist: duckdb>=1.5; extra == "sql"
Requires-Dist: pytz; extra == "sql"
""".encode()
WHEEL = b"Wheel-Version: 1.0\nGenerator: sluice\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def sources(*more: str) -> dict[str, bytes]:
    paths = [path for pattern in ("sluice/*.py", "sluice/py.typed", *more) for path in sorted(HERE.glob(pattern))]
    return {path.relative_to(HERE).as_posix(): path.read_bytes() for path in paths}


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    name, info = f"{NAME}-py3-none-any.whl", f"{NAME}.dist-info"
    files = sources() | {f"{info}/METADATA": METADATA, f"{info}/WHEEL": WHEEL}
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    with zipfile.ZipFile(pathlib.Path(wheel_directory, name), "w") as wheel:
        for path, data in files.items():
            member = zipfile.ZipInfo(path)
            member.external_attr = 0o100644 << 16
            wheel.writestr(member, data, zipfile.ZIP_DEFLATED)
    return name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    with tarfile.open(pathlib.Path(sdist_directory, NAME + ".tar.gz"), "w:gz") as archive:
        for path, data in (sources("backend.py", "pyproject.toml") | {"PKG-INFO": METADATA}).items():
            member = tarfile.TarInfo(f"{NAME}/{path}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return NAME + ".tar.gz"


if __name__ == "__main__":
    pathlib.Path(sys.argv[1]).mkdir(parents=True, exist_ok=True)
    print(pathlib.Path(sys.argv[1], build_wheel(sys.argv[1])))
