"""pod.py - runs the pod of a StatefulSet under podman, with the user, limits and mounts that a kubelet would give it.

All settings come from the manifest. A container's key that is not translated here fails the test. Pods share the
caller's network namespace.
"""
import base64
import os
import subprocess
from pathlib import Path

ONLY_FOR_A_KUBELET = "ports", "startupProbe", "livenessProbe"  # tests/kubernetes covers these


def run(*words: object) -> str:
    """Returns the output of a command that must succeed."""
    done = subprocess.run([str(w) for w in words], capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, f"exit {done.returncode}: {words}\n{done.stdout}{done.stderr}"
    return done.stdout


class Pod:
    def __init__(self, stateful_set: dict, manifest: list[dict]) -> None:
        self.name = stateful_set["metadata"]["name"]
        self.spec = stateful_set["spec"]["template"]["spec"]
        self.claims = [claim["metadata"]["name"] for claim in stateful_set["spec"]["volumeClaimTemplates"]]
        self.secrets = {o["metadata"]["name"]: o["data"] for o in manifest if o["kind"] == "Secret"}
        (self.container,) = self.spec["containers"]
        assert set(self.container) <= {"name", "image", "imagePullPolicy", "readinessProbe", "resources",
                                       "securityContext", "volumeMounts", *ONLY_FOR_A_KUBELET}, self.container

    def make_volume(self, name: str) -> Path:
        """Makes the volume below the current directory. It belongs to root and to the pod's fsGroup."""
        path = Path(self.name, name).absolute()
        path.mkdir(parents=True)
        os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
        path.chmod(0o2775)
        if name in self.claims:
            return path
        (volume,) = (v for v in self.spec["volumes"] if v["name"] == name)
        if volume.get("emptyDir") == {}:
            path.chmod(0o2777)
            return path
        secret = volume["secret"]
        for item in secret["items"]:
            file = path / item["path"]
            file.parent.mkdir(exist_ok=True)
            file.write_bytes(base64.b64decode(self.secrets[secret["secretName"]][item["key"]]))
            file.chmod(secret["defaultMode"])
        return path

    def security_options(self) -> list[str]:
        context = self.spec["securityContext"] | self.container["securityContext"]
        assert context["seccompProfile"] == {"type": "RuntimeDefault"}
        return [f"--user={context['runAsUser']}:{context['runAsGroup']}", f"--group-add={context['fsGroup']}",
                f"--read-only={context['readOnlyRootFilesystem']}",
                "--read-only-tmpfs=false",  # unlike Kubernetes, podman would add a writable /tmp
                "--cap-drop=" + ",".join(context["capabilities"]["drop"]),
                *([] if context["allowPrivilegeEscalation"] else ["--security-opt=no-new-privileges"])]

    def limit_options(self) -> list[str]:
        """A request without a limit counts as the limit, because a full machine gives the pod no more."""
        limits = self.container["resources"]["requests"] | self.container["resources"].get("limits", {})
        memory = limits["memory"].removesuffix("i")
        return [f"--cpus={limits['cpu']}", f"--memory={memory}", f"--memory-swap={memory}"]

    def start(self, *more_options: str) -> None:
        # By default, a kubelet pulls an image without a tag even if the machine has it.
        assert self.container.get("imagePullPolicy") in ("IfNotPresent", "Never"), "the local image would not be used"
        mounts = [f"--volume={self.make_volume(m['name'])}:{m['mountPath']}:{'ro' if m.get('readOnly') else 'rw'}"
                  for m in self.container["volumeMounts"]]
        run("podman", "run", "--detach", "--name", self.name, "--pull=never", "--network=host", "--image-volume=ignore",
            "--stop-timeout", self.spec["terminationGracePeriodSeconds"], *self.security_options(),
            *self.limit_options(), *mounts, *more_options, self.container["image"])

    def readiness_url(self, host: str) -> str:
        probe = self.container["readinessProbe"]["httpGet"]
        return f"{probe['scheme'].lower()}://{host}:{probe['port']}{probe['path']}"

    def execute(self, *words: str) -> str:
        return run("podman", "exec", self.name, *words)

    def log(self) -> str:
        return subprocess.run(["podman", "logs", self.name], capture_output=True, text=True, check=False).stderr
