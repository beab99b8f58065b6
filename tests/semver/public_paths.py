"""Fails if a public item of an earlier release has lost its path.

The arguments are two directories of rustdoc JSON files: the earlier release and the current tree. cargo-semver-checks
cannot do this, because it ignores hidden items and reports a struct that became a type alias as removed.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Item = dict[str, Any]


def member_ids(kind: str, body: Item, index: dict[str, Item]) -> Iterator[int]:
    """Yields the ids of a type's fields, variants and inherent items, or of a trait's items."""
    for impl in (index.get(str(number)) for number in body.get("impls", [])):
        if impl and impl["inner"]["impl"]["trait"] is None:
            yield from impl["inner"]["impl"]["items"]
    if kind == "enum":
        yield from body["variants"]
    elif kind == "trait":
        yield from body["items"]
    elif kind == "struct" and "plain" in body["kind"]:
        yield from body["kind"]["plain"]["fields"]


def paths(item: Item, path: str, index: dict[str, Item]) -> Iterator[str]:
    """Yields `path` and every path below it. A type alias has the members of its target."""
    yield path
    [(kind, body)] = item["inner"].items()
    if kind == "type_alias" and (target := index.get(str(body["type"].get("resolved_path", {}).get("id")))):
        yield from paths(target, path, index)
    elif kind == "module":
        for child in filter(None, (index.get(str(number)) for number in body["items"])):
            if use := child["inner"].get("use"):
                target_path = path if use["is_glob"] else f"{path}::{use['name']}"
                target = index.get(str(use["id"]))
                yield from paths(target, target_path, index) if target else [target_path]
            elif child["name"]:
                yield from paths(child, f"{path}::{child['name']}", index)
    elif kind in ("struct", "enum", "trait"):
        for member in filter(None, (index.get(str(number)) for number in member_ids(kind, body, index))):
            yield f"{path}::{member['name']}"


def public_paths(directory: str) -> set[str]:
    found: set[str] = set()
    for file in Path(directory).glob("*.json"):
        crate = json.loads(file.read_text())
        found.update(paths(crate["index"][str(crate["root"])], file.stem, crate["index"]))
    return found


earlier, current = public_paths(sys.argv[1]), public_paths(sys.argv[2])
missing = sorted(earlier - current)
print(f"{len(missing)} of {len(earlier)} public paths are missing", *missing, sep="\n")
sys.exit(1 if missing or not earlier else 0)
