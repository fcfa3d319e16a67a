"""programs.py - installs the programs of others that the tests in this folder run, into build/ecosystem.

A program that cannot be had fails its test, with a sentence that says what is missing.
"""
import os
import shutil
import subprocess

import pytest

from sluice_node import ROOT

HOME = os.path.join(ROOT, "build", "ecosystem")


def install(home, packages, command):
    done = os.path.join(home, "installed")
    if not os.path.exists(done):
        if not shutil.which(command[0]):
            pytest.fail("%s is needed to install %s, and is not on the PATH" % (command[0], " ".join(packages)), False)
        shutil.rmtree(home, ignore_errors=True)
        ran = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if ran.returncode != 0:
            pytest.fail("%s cannot install %s:\n%s" % (command[0], " ".join(packages), ran.stderr[-2000:]), False)
        open(done, "w", encoding="ascii").close()
    return home


def from_conda(name, *packages):
    """The directory that has the programs of these packages of conda-forge."""
    home = os.path.join(HOME, name)
    command = ["micromamba", "create", "-y", "-q", "-p", home, "--override-channels", "-c", "conda-forge", *packages]
    return os.path.join(install(home, packages, command), "bin")


def from_npm(name, *packages):
    """The node_modules that has these packages, for NODE_PATH."""
    home = os.path.join(HOME, name)
    command = ["npm", "install", "--prefix", home, "--ignore-scripts", "--no-audit", "--no-fund", *packages]
    return os.path.join(install(home, packages, command), "node_modules")


def python():
    """The interpreter that analysts have, with pyiceberg, pyarrow, Polars, pandas, DuckDB and matplotlib."""
    return os.path.join(from_conda("python", "python=3.13", "pyiceberg=0.11.1", "pyarrow=25", "polars=1.44",
                                   "pandas=3.0", "python-duckdb=1.5.1", "matplotlib-base", "pip"), "python")


def pytz():
    """The folder for PYTHONPATH with pytz, which DuckDB needs for a list of times."""
    return os.path.dirname(from_conda("pytz", "--no-deps", "pytz"))


def oldest_python():
    """The oldest interpreter and libraries that the package `sluice` allows."""
    return os.path.join(from_conda("python-oldest", "python=3.10", "pyarrow=15.0", "pandas=2.1", "polars=1.2", "pip"),
                        "python")


def duckdb():
    """The node_modules with DuckDB 2.0, for tests/bench/questions.py. conda-forge has only 1.5."""
    return from_npm("duckdb", "@duckdb/node-api@2.0.1-r.2")


def minio():
    return os.path.join(from_conda("minio", "minio-server"), "minio")


def trino():
    """The environment that has Trino in opt/trino-server, and its Java."""
    return os.path.dirname(from_conda("trino", "trino-server=434"))


def chdb():
    """The node_modules that has ClickHouse as a library."""
    return from_npm("chdb", "chdb@3.4.0")
