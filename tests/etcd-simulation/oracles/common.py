"""Runs the simulator, and makes a checkout of the newest etcd."""

import json
import os
import pathlib
import shutil
import subprocess
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
SIM = pathlib.Path(os.environ.get("SIM", HERE.parents[2] / "target/debug/gatehouse-sim")).resolve()
NEWEST = "3.7.5"
# The exit codes of a verdict: ok, violation, stuck, undecided, and undecided on a checkout.
EXIT_CODES = 0, 1, 3, 5, 125
Json = dict[str, Any]


def sim(directory: pathlib.Path, *arguments: Any) -> tuple[int, list[Json]]:
    """Returns the exit code and the lines of JSON of a command that may find violations."""
    done = subprocess.run([SIM, *map(str, arguments), "--format", "json"], cwd=directory, capture_output=True, text=True)
    if done.returncode not in EXIT_CODES:
        raise RuntimeError(f"{arguments} exited with {done.returncode}: {done.stderr}")
    return done.returncode, [json.loads(line) for line in done.stdout.splitlines()]


def download_etcd(root: pathlib.Path, release: str = NEWEST) -> None:
    """Fills the empty directory `root` with the modules of a release, in the layout of its repository."""
    for module in "api", "client/pkg", "client/v3", "pkg", "server":
        name = f"go.etcd.io/etcd/{module.removesuffix('/v3')}/v3@v{release}"
        download = subprocess.run(["go", "mod", "download", "-json", name], cwd=root, capture_output=True, check=True)
        shutil.copytree(json.loads(download.stdout)["Dir"], root / module, copy_function=shutil.copyfile)
    subprocess.run(["chmod", "-R", "u+w", root], check=True)
