"""hosts_rig.py - machines with the package, and an operator's laptop, as namespaces on one bridge.

Each has its own /etc and /var/lib. `ssh`, `sudo` and `systemctl` are stand-ins, and the daemon runs as the user sluice.
tests/systemd/run.sh tries the real service. The store answers on each machine's loopback.
"""
import contextlib
import ctypes
import os
import pathlib
import socket
import subprocess
import threading

from sluice_node import BIN, SANITIZER, WAIT_S, WORK, at_end, expect, expect_equal

HOME = pathlib.Path(WORK, "machines")
PROGRAMS = {
    "ssh": f"""while case $1 in -o) shift ;; -*) ;; *) false ;; esac; do shift; done
host=$1; shift
exec nsenter -t "$(cat {HOME}/$host/pid)" -n -m -p env -u SLUICE_PROFILE sh -c "$*"
""",
    "sudo": 'while case $1 in -u) shift ;; -*) ;; *) false ;; esac; do shift; done\nexec "$@"\n',
    "systemctl": """pid=$(cat /var/lib/pid 2>/dev/null)
runs() { [ -n "$pid" ] && ! flock -n /var/lib/pid true; }
case $* in
  *is-active*) runs ;;
  reload*) kill -HUP $pid ;;
  restart*) systemctl stop && systemctl start ;;
  stop*) kill $pid && flock /var/lib/pid true ;;
  *) install -d -o sluice -m 0700 /var/lib/sluice
    exec 3>/var/lib/pid; flock 3
    setpriv --reuid sluice --regid sluice --clear-groups sluiced --config /etc/sluice/sluiced.yaml \\
      </dev/null >>/var/lib/log 2>&1 &
    echo $! >&3; exec 3>&-; pid=$!
    until sluice status >/dev/null 2>&1; [ $? != 3 ]; do runs || exit 1; sleep 0.05; done ;;
esac
""",
}
BOOT = """read -r pid _ </proc/self/stat; echo $pid >pid
cp -a /etc etc; mkdir lib; rm -rf etc/sluice; cp ../hosts etc/hosts
sed -i '/^sluice:/d' etc/passwd etc/group
echo sluice:x:7400:7400::/:/bin/false >>etc/passwd; echo sluice:x:7400: >>etc/group
mount --bind etc /etc; mount --bind lib /var/lib
mount --bind "$0" /usr/local/sbin; mount --bind ../bin /usr/local/bin
[ "${PWD##*/}" = laptop ] || mount -t proc proc /proc
ip link set lo up; echo up; read -r _
"""


class Machines:
    def __init__(self, names, store):
        self.env = {k: v for k, v in os.environ.items() if k.endswith("SAN_OPTIONS")}
        self.env.update(PATH="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", LC_ALL="C.UTF-8",
                        HOME=str(HOME), AWS_ENDPOINT_URL=store.endpoint, ANSIBLE_REMOTE_TMP=str(HOME / "ansible"),
                        ANSIBLE_PYTHON_INTERPRETER="/usr/bin/python3")
        (HOME / "bin").mkdir(parents=True)
        for name, text in PROGRAMS.items():
            (HOME / "bin" / name).write_text("#!/bin/sh\n" + text)
            (HOME / "bin" / name).chmod(0o755)
        (HOME / "hosts").write_text("127.0.0.1 localhost\n" + "".join(
            f"192.0.2.{i} {name}\n" for i, name in enumerate(names, 1)))
        self.desk = HOME / "laptop"
        self.laptop = self.boot("laptop")
        self.run("ip link add hub type bridge; ip addr add 192.0.2.99/24 dev hub; ip link set hub up")
        for i, name in enumerate(names, 1):
            pid = self.boot(name, "-pf")
            self.run(f"ip link add v{i} master hub up type veth peer name eth0 netns {pid}\n"
                     f"ssh {name} 'ip addr add 192.0.2.{i}/24 dev eth0; ip link set eth0 up'")
            listens = threading.Event()
            threading.Thread(target=serve, args=(store, pid, listens), daemon=True).start()
            expect(listens.wait(WAIT_S), "the store listens on", name)

    def boot(self, name, *options):
        """A machine and its processes end when its standard input does."""
        (HOME / name).mkdir()
        first = subprocess.Popen(["unshare", "-nm", *options, "sh", "-ec", BOOT, BIN], cwd=HOME / name, env=self.env,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        at_end(first.communicate)
        expect_equal(first.stdout.readline(), b"up\n", "the start of " + name)
        return (HOME / name / "pid").read_text().strip()

    def attempt(self, script):
        return subprocess.run(["nsenter", "-t", self.laptop, "-n", "-m", "-w", "bash", "-eo", "pipefail", "-c", script],
                              env=self.env, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=4 * WAIT_S, check=False)

    def run(self, script, code=0):
        """Runs commands on the laptop, and returns what they print."""
        done = self.attempt(script)
        logs = [log.read_text() for log in sorted(HOME.glob("*/lib/log"))]
        expect(done.returncode == code and not any(map(SANITIZER.search, logs)), script, "ends with", done.returncode,
               done.stdout, *("\n---\n" + log[-700:] for log in logs))
        return done.stdout


def serve(store, pid, listens):
    with open(f"/proc/{pid}/ns/net", "rb") as net:
        expect_equal(ctypes.CDLL(None).setns(net.fileno(), 0), 0, "setns")
    with socket.create_server(store.server_address) as listener, contextlib.suppress(OSError):
        at_end(listener.shutdown, socket.SHUT_RDWR)
        listens.set()
        while True:
            store.process_request(*listener.accept())
