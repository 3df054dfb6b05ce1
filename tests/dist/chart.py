#!/usr/bin/env python3
"""chart.py BINARY: installs and upgrades the Helm chart on a real API server, and runs what its pods would run.

There is no kubelet. A container is a process in a root folder of its own, with the user, arguments, variables and files that
the API server names. A hosts file stands in for DNS. `processes/deployment.rs` runs this as root, in network and process
namespaces of its own, with helm, etcd and kube-apiserver on the PATH.
"""

from __future__ import annotations

import base64
import json
import os
import re
import secrets
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any, Callable

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm"
# Commits whose charts must stay upgradable.
EARLIER = ["d03cecc8", "868bceaa"]
PATIENCE_S = 180
SERVER, TOKEN = "https://127.0.0.1:6443", secrets.token_hex()
GROUPS = {"statefulsets": "apis/apps/v1", "deployments": "apis/apps/v1", "jobs": "apis/batch/v1"}


def run(*command: str | Path, given: bytes = b"") -> bytes:
    return subprocess.run(command, input=given, stdout=subprocess.PIPE, check=True).stdout


def helm(line: str) -> bytes:
    return run("helm", *(CHART if word == "CHART" else word for word in line.split()))


def until(what: str, holds: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.2)


def api(path: str, method: str = "GET", body: bytes | None = None) -> dict[str, Any]:
    url = f"{SERVER}/{GROUPS.get(re.split('[/?]', path)[0], 'api/v1')}/namespaces/default/{path}".rstrip("/")
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/yaml"}
    context = ssl.create_default_context(cafile="api/apiserver.crt")
    with urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), context=context) as answer:
        return dict(json.load(answer))


def start_api_server() -> None:
    Path("tokens.csv").write_text(f"{TOKEN},test,1,system:masters\n")
    run("openssl", "genrsa", "-out", "accounts.key", "2048")
    flags = """--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir=api
        --endpoint-reconciler-type=none --token-auth-file=tokens.csv --service-cluster-ip-range=10.0.0.0/24
        --service-account-issuer=test --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key"""
    for command in ["etcd"], ["kube-apiserver", *flags.split()]:
        with open(f"{command[0]}.log", "wb") as log:
            subprocess.Popen(command, stdout=log, stderr=log)
    # Nothing of the user's may lead Helm to another cluster.
    own = {"PATH": os.environ["PATH"], "HOME": os.getcwd()}
    os.environ.clear()
    os.environ.update(own, HELM_KUBEAPISERVER=SERVER, HELM_KUBETOKEN=TOKEN, HELM_KUBECAFILE="api/apiserver.crt")

    def takes_services() -> bool:
        try:
            return bool(api("services/kubernetes"))
        except OSError:
            return False

    until("the API server answers", takes_services)


def make_image(binary: str) -> None:
    libraries = re.findall(r"/\S+", subprocess.run(["ldd", binary], capture_output=True, text=True).stdout)
    for source, path in [(binary, "/kvorum"), *zip(libraries, libraries)]:
        Path("image" + path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, "image" + path)
    Path("image/etc").mkdir()
    run("image/kvorum", "cert", "ca", "--certs", "ca")


def put_secret(name: str, password: str, is_new: bool = True) -> None:
    if is_new:
        names = [name, f"{name}.default.svc", f"*.{name}-nodes.default.svc"]
        run("image/kvorum", "cert", "node", *names, "--certs", "ca", "--out", f"certs-{name}")
    files = {file.name: file.read_text() for file in Path(f"certs-{name}").iterdir()}
    body = json.dumps({"metadata": {"name": name}, "stringData": {**files, "password": password}}).encode()
    api("secrets" if is_new else f"secrets/{name}", "POST" if is_new else "PUT", body)


class Container:
    """The container of a pod of the cluster `cluster`. Only its volume claim is writable, and outlives it."""

    def __init__(self, cluster: str, index: int, owner: dict[str, Any]) -> None:
        self.pod = owner["spec"]["template"]["spec"]
        self.spec = self.pod["containers"][0]
        self.root = Path(f"{owner['metadata']['name']}-{index}")
        if not self.root.exists():
            shutil.copytree("image", self.root, copy_function=os.link)
        hosts = [f"127.0.1.{n + 1} {cluster}-{n}.{cluster}-nodes{end}\n" for n in range(5) for end in ("", ".default.svc")]
        (self.root / "etc/hosts").write_text("".join(hosts))
        env = dict(re.findall(r"(KVORUM_\w+)=(\S+)", (ROOT / "deploy/Dockerfile").read_text()))
        env["KVORUM_ADMIN"] = f"{self.root}.{cluster}-nodes.default.svc:7380"
        fields = {"metadata.name": self.root.name, "metadata.namespace": "default"}
        for variable in self.spec["env"]:
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            env[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], value)
        self.env = {name: re.sub(r"^(0\.0\.0\.0|\*):", f"127.0.1.{index + 1}:", value) for name, value in env.items()}
        self.env.update(PATH=os.environ["PATH"], KVORUM_PARTITIONS="64", KVORUM_REQUEST_TIME="10000")
        self.user = self.pod["securityContext"]["runAsUser"]
        self.program = ["chroot", f"--userspec={self.user}:{self.user}", str(self.root), "/kvorum"]
        self.mount()

    def mount(self) -> None:
        for mount in self.spec["volumeMounts"]:
            folder = self.root / mount["mountPath"][1:]
            folder.mkdir(exist_ok=True)
            volume = next((volume for volume in self.pod["volumes"] if volume["name"] == mount["name"]), None)
            if volume is None:
                os.chown(folder, self.user, self.user)
            elif "configMap" in volume:
                for name, text in api(f"configmaps/{volume['configMap']['name']}")["data"].items():
                    (folder / name).write_text(text)
            else:
                data = api(f"secrets/{volume['secret']['secretName']}")["data"]
                for item in volume["secret"].get("items") or [{"key": key, "path": key} for key in data]:
                    (folder / item["path"]).write_bytes(base64.b64decode(data[item["key"]]))

    def execute(self, *args: str, given: bytes = b"") -> tuple[int, bytes]:
        done = subprocess.run([*self.program, *args], env=self.env, input=given, capture_output=True)
        return done.returncode, done.stderr if done.returncode else done.stdout


class Node(Container):
    """A running pod of the StatefulSet."""

    def __init__(self, cluster: str, index: int) -> None:
        super().__init__(cluster, index, api(f"statefulsets/{cluster}"))
        with open(f"{self.root}.log", "ab") as log:
            self.process = subprocess.Popen([*self.program, "server"], env=self.env, stderr=log)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


def wait_whole(nodes: list[Node]) -> None:
    def is_whole(node: Node) -> bool:
        assert node.process.poll() is None, f"{node.root} has ended"
        if node.execute("health")[0]:
            return False
        status = json.loads(node.execute("status", "--json")[1])
        return [member["state"] for member in status["nodes"]] == ["up"] * len(nodes) and not status["moving"]

    until("all nodes are ready members", lambda: all(map(is_whole, nodes)))


def run_hook(release: str) -> tuple[int, bytes]:
    job = api("jobs?dryRun=All&fieldValidation=Strict", "POST", helm(f"get hooks {release}"))
    container = Container(release, 0, job)
    return container.execute(*container.spec["args"])


def min_machines(name: str) -> int:
    constraints = api(f"statefulsets/{name}")["spec"]["template"]["spec"]["topologySpreadConstraints"]
    return int(constraints[0].get("minDomains", 1))


def install_alone() -> bytes:
    """Returns a backup."""
    put_secret("kvorum", "first")
    helm("install kvorum CHART")
    nodes = [Node("kvorum", index) for index in range(3)]
    wait_whole(nodes)
    assert nodes[0].execute("put", "order", "paid")[0] == 0
    put_secret("kvorum", "second", is_new=False)
    for node in nodes:
        node.mount()
    until("the new password is in force", lambda: all(node.execute("status")[0] == 0 for node in nodes))
    status, backup = nodes[0].execute("backup", "-")
    assert status == 0, backup

    helm("upgrade kvorum CHART --no-hooks --set replicas=5,passwordSecret=future")
    assert run_hook("kvorum") == (0, b"all members are ready\n")
    assert min_machines("kvorum") == 5
    helm("upgrade kvorum CHART --no-hooks --set replicas=6,minMachines=4")
    helm("upgrade kvorum CHART --no-hooks --set replicas=6")
    assert min_machines("kvorum") == 4
    helm("upgrade kvorum CHART --no-hooks --set skipUpgradeCheck=true")
    assert not helm("get hooks kvorum")
    helm("upgrade kvorum CHART --no-hooks --set skipUpgradeCheck=false")
    nodes[0].stop()
    status, said = run_hook("kvorum")
    assert status == 1 and b"only 2 of 3" in said, said
    shutil.rmtree("kvorum-0/data")
    nodes[0] = Node("kvorum", 0)
    wait_whole(nodes)
    assert nodes[0].execute("get", "order")[1].strip() == b"paid"
    for node in nodes:
        node.stop()
    assert run_hook("kvorum") == (0, b"no member is ready\n")

    # As the manual enlarges volumes. No controller runs that would orphan pods, and there are none.
    api("statefulsets/kvorum", "DELETE")
    helm("upgrade kvorum CHART --no-hooks --reuse-values --set storage.size=50Gi")
    assert "50Gi" in str(api("statefulsets/kvorum")["spec"]["volumeClaimTemplates"])
    assert min_machines("kvorum") == 3
    return backup


def upgrade_from(commit: str) -> None:
    name = f"from-{commit}"
    run("tar", "-x", given=run("git", "-c", "safe.directory=*", "-C", ROOT, "archive", f"--prefix={name}/", f"{commit}:deploy"))
    put_secret(name, "secret")
    helm(f"install {name} {name}/helm --set bootstrap=true,backup.enabled=true,backup.upload.image=uploader")
    nodes = [Node(name, index) for index in range(3)]
    wait_whole(nodes)
    assert nodes[0].execute("put", "order", "paid")[0] == 0

    def identities() -> list[object]:
        objects = map(api, [f"statefulsets/{name}", f"services/{name}", f"services/{name}-nodes"])
        return [(found["metadata"]["uid"], found["spec"]["selector"]) for found in objects]

    before = identities()
    renamed = subprocess.run(["helm", "upgrade", name, CHART, "--no-hooks", "--set", "nameOverride=kv"], capture_output=True)
    assert f"set fullnameOverride={name}".encode() in renamed.stderr, renamed
    helm(f"upgrade {name} CHART --no-hooks --reuse-values")
    assert identities() == before and min_machines(name) == 1
    assert run_hook(name) == (0, b"all members are ready\n")
    for index in 2, 1, 0:
        nodes[index].stop()
        nodes[index] = Node(name, index)
        wait_whole(nodes)
    assert nodes[0].execute("get", "order")[1].strip() == b"paid"
    for node in nodes:
        node.stop()
    helm(f"upgrade {name} CHART --no-hooks --reuse-values --set replicas=4")
    assert min_machines(name) == 4


def install_as_dependency(backup: bytes) -> None:
    helm("create shop")
    helm("install shop shop")
    shutil.copytree(CHART, "shop/charts/kvorum")
    with open("shop/Chart.yaml", "a") as file:
        file.write("dependencies: [{name: kvorum, version: '*'}, {name: kvorum, version: '*', alias: cache}]\n")
    helm("upgrade shop shop --no-hooks --set cache.replicas=1,cache.userId=1000680000,cache.plain.enabled=true")
    assert b"kind: Job" not in helm("get hooks shop"), "a new dependency has nothing to check"
    helm("upgrade shop shop --no-hooks --reuse-values")
    assert helm("get hooks shop").count(b"kind: Job") == 2
    assert [min_machines("shop-kvorum"), min_machines("shop-cache")] == [3, 1]
    helm("install other shop")
    owners = api("statefulsets")["items"] + api("deployments")["items"]
    labels = {owner["metadata"]["name"]: owner["spec"]["template"]["metadata"]["labels"] for owner in owners}
    for name in "kvorum", "shop", "shop-kvorum", "shop-cache", "other-kvorum":
        selector = api(f"services/{name}")["spec"]["selector"]
        assert [owner for owner in labels if selector.items() <= labels[owner].items()] == [name]

    put_secret("shop-cache", "secret")
    node = Node("shop-cache", 0)
    wait_whole([node])
    status, said = node.execute("restore", "-", "--into-cluster", given=backup)
    assert status == 0, said
    assert run("redis-cli", "-h", "127.0.1.1", given=b"AUTH secret\nGET order\n") == b"OK\npaid\n"
    node.stop()


def main() -> None:
    assert os.getpid() == 1, "run it with `unshare --net --pid --fork`, which also ends its servers"
    binary = os.path.abspath(sys.argv[1])
    run("ip", "link", "set", "lo", "up")
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        try:
            make_image(binary)
            start_api_server()
            backup = install_alone()
            for commit in EARLIER:
                upgrade_from(commit)
            install_as_dependency(backup)
        except Exception:
            for log in sorted(Path().glob("*.log")):
                print(log, *log.read_text().splitlines()[-5:], sep="\n  ")
            raise


if __name__ == "__main__":
    main()
