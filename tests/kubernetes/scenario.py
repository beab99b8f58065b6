"""Kubernetes on Gatehouse: least privilege, compaction, the loss of each member, and a restore.

Usage: scenario.py SERVER PROGRAMS DIRECTORY. `run` in this folder installs the programs and calls it.
"""

import json
import os
import pathlib
import shutil
import signal
import sys
import time

from control_plane import MEMBERS, ControlPlane, Failure, check, run
from workload import CONFIG_MAPS, SELECTED, Workload, config_map

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
STARTED = time.monotonic()


def report(text: str) -> None:
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def change(plane: ControlPlane, method: str, path: str, body=None) -> dict:
    status, response = plane.request(method, path, body)
    check(status in (200, 201), f"{method} {path} returned {status}: {response}")
    return response


def values(plane: ControlPlane, from_cache: bool):
    """Returns the labelled ConfigMaps as a dictionary, or None on an error. Version 0 selects the watch cache."""
    status, response = plane.request("GET", SELECTED + ("&resourceVersion=0" if from_cache else ""))
    return {item["metadata"]["name"]: item["data"]["value"] for item in response["items"]} if status == 200 else None


def wait_for_pods(plane: ControlPlane, count: int) -> None:
    def has_count() -> bool:
        status, response = plane.request("GET", "/api/v1/namespaces/default/pods")
        return status == 200 and len(response["items"]) == count

    plane.wait_until(f"the controllers have made the number of pods {count}", has_count)


def scale(plane: ControlPlane, replicas: int) -> None:
    patch = {"spec": {"replicas": replicas}}
    plane.wait_until("the Deployment is scaled", lambda: plane.request("PATCH", f"{DEPLOYMENTS}/web", patch)[0] == 200)
    wait_for_pods(plane, replicas)


def check_least_privilege(plane: ControlPlane) -> None:
    for user, line in [
        ("apiserver", "get other"),
        ("apiserver", "user list"),
        ("apiserver", "snapshot save denied.db"),
        ("backup", "get /registry/ --prefix"),
        ("backup", "user list"),
    ]:
        errors = plane.etcdctl(user, line, member=MEMBERS[0], may_fail=True).stderr
        check("permission denied" in errors, f"'{line}' was not denied to the user {user}: {errors}")
    report("the users apiserver and backup are denied everything tried outside their roles")


def create_deployment(plane: ControlPlane) -> None:
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
    change(plane, "POST", DEPLOYMENTS, {"metadata": {"name": "web"}, "spec": spec})
    wait_for_pods(plane, 2)
    report("the controller manager has created the pods of a Deployment")


def kill_each_member(plane: ControlPlane) -> None:
    workload = Workload(plane)
    for replicas, name in enumerate(MEMBERS, start=3):
        workload.wait_for_progress()
        plane.kill(name)
        workload.wait_for_progress()
        scale(plane, replicas)
        plane.start_members(name)
        report(f"writes, the watch and the controllers continued without {name}")
    workload.stop()
    expected = {f"n{number:06}": str(number) for number in range(workload.written)}
    check(values(plane, from_cache=False) == expected, "the ConfigMaps differ from the acknowledged writes")
    for name in MEMBERS:
        keys = plane.etcdctl("root", "get /registry/configmaps/default/n --prefix --keys-only", name).stdout.split()
        check([key.split("/")[-1] for key in keys] == list(expected), f"{name} lacks acknowledged writes")
    report(f"all {workload.written} writes are on every member; {workload.events} events, {workload.lists} lists")


def check_compaction(plane: ControlPlane) -> None:
    revision = json.loads(plane.etcdctl("root", "put marker 1 --write-out=json").stdout)["header"]["revision"]
    plane.etcdctl("root", "del marker")
    plane.wait_until(
        f"kube-apiserver has compacted revision {revision}",
        lambda: "has been compacted" in plane.etcdctl("root", f"get marker --rev={revision}", may_fail=True).stderr,
    )
    log = pathlib.Path("kube-apiserver.log").read_text(errors="replace")
    denied = [line for line in log.splitlines() if "etcdserver: permission denied" in line]
    check(not denied, f"kube-apiserver was denied a call: {denied[:1]}")
    report(f"kube-apiserver has compacted revision {revision}, and was denied no call")


def restore_backup(plane: ControlPlane) -> None:
    """Restores a backup under the running kube-apiserver, whose cache holds changes that the backup lacks."""
    saved = values(plane, from_cache=False)
    plane.etcdctl("backup", "snapshot save backup.db", member=MEMBERS[0])
    change(plane, "DELETE", f"{CONFIG_MAPS}/n000000")
    change(plane, "PATCH", f"{CONFIG_MAPS}/n000001", {"data": {"value": "changed"}})
    lost = change(plane, "POST", CONFIG_MAPS, config_map("lost", "1", {"numbered": "no"}))
    plane.wait_until("the cache has the last change", lambda: "lost" in (values(plane, from_cache=True) or {}))
    scale(plane, 1)

    plane.kill(*MEMBERS)
    for name in MEMBERS:
        shutil.rmtree(f"{name}.data")
        flags = ["--bump-revision=1000000000", "--mark-compacted", *plane.identity_flags(name)]
        run(plane.server, "snapshot", "restore", "backup.db", *flags)
    plane.start_members(*MEMBERS)

    plane.wait_until("the watch cache equals the backup", lambda: values(plane, from_cache=True) == saved)
    check(values(plane, from_cache=False) == saved, "a consistent list differs from the backup")
    created = change(plane, "POST", CONFIG_MAPS, config_map("new", "2", {"numbered": "no"}))
    before, after = (int(item["metadata"]["resourceVersion"]) for item in [lost, created])
    check(after > before, f"the resource version fell from {before} to {after}")
    plane.wait_until("the cache has a new write", lambda: values(plane, from_cache=True) == {**saved, "new": "2"})
    report(f"after the restore, the watch cache has the {len(saved)} ConfigMaps of the backup, and follows writes")
    scale(plane, 7)
    report("the controllers work on the restored data")


def main() -> None:
    server, programs, directory = sys.argv[1:]
    os.chdir(directory)
    # Exiting through an exception stops the child processes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    plane = ControlPlane(server, programs)
    try:
        plane.start_members(*MEMBERS)
        plane.enable_auth()
        check_least_privilege(plane)
        plane.start_kubernetes()
        report(run(f"{programs}/kube-apiserver", "--version").stdout.strip() + " is ready")
        create_deployment(plane)
        kill_each_member(plane)
        check_compaction(plane)
        restore_backup(plane)
        check_compaction(plane)
        report("ok")
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe logs are in {directory}.")
    finally:
        plane.kill(*plane.processes)


if __name__ == "__main__":
    main()
