#!/usr/bin/env python3
"""local.web: the live page in Chromium, /metrics in promtool, and who may read them.

Reads   STARLING_SCREENSHOTS, a folder for pictures of the page.
"""

import contextlib
import http.client
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import unittest

from harness import CACHE, Cluster, heart, label, programs, run, scratch, skip, until
from launcher.cluster import web_options
from status_test import PATIENT

NAME = '<img src=x onerror="alert(1)"> & \\ Köln'
WEB = {"shared.name": NAME, "local.web": "127.0.0.1:0"}
TOKEN = "0123456789abcdef"
PROMTOOL = shutil.which("promtool") or shutil.which(CACHE / "prometheus/usr/bin/promtool")


def port_of(cluster: Cluster, node: int = 0) -> int:
    pattern = r"live page: http://127.0.0.1:(\d+)/"
    cluster.until_logged(pattern, [node])
    return int(re.search(pattern, cluster.log(node))[1])


def fetch(port: int, path: str, method: str = "GET", **headers) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=100)) as server:
        server.request(method, path, headers=headers)
        response = server.getresponse()
        return response.status, response.read().decode("utf-8")


def with_token(case: unittest.TestCase, token: str = TOKEN) -> dict:
    file = scratch(case) / "token"
    file.write_text(token + "\n", "utf-8")
    return {**WEB, "local.web_token_file": str(file)}


class ReportingJob:
    """Two programs that mix and report until the test ends."""

    PROGRAM = """if True:
        import array, sys, time, starling
        x, me = array.array("d", [0]), int(sys.argv[1])
        node = starling.Node(None, x, id=me, meet="meet", out="run", set={
            "shared.topology.nodes": 2, "shared.synchrony.mode": "pairwise",
            "local.bind": "tcp://127.0.0.1:*", "local.web": "127.0.0.1:0"})
        for _ in node.steps(20_000):
            node.mix(x)
            node.report(loss=me + 0.5, **{'<b>"x"': float("nan")})
            time.sleep(0.05)
    """

    def __init__(self, case: unittest.TestCase):
        if os.environ.get("STARLING_TEST_SANITIZERS"):
            case.skipTest("Python cannot load a library with sanitizers")
        self.folder = scratch(case)
        environment = os.environ | {"PYTHONPATH": str(programs().parent / "python")}
        for me in range(2):
            process = subprocess.Popen([sys.executable, "-c", self.PROGRAM, str(me)],
                                       cwd=self.folder, env=environment)
            case.addCleanup(process.wait)
            case.addCleanup(process.kill)

    def port(self) -> int:
        log, pattern = self.folder / "run/node-0/log.txt", r"live page: http://127.0.0.1:(\d+)/"
        return int(until(lambda: log.exists() and re.search(pattern, log.read_text("utf-8")), 60,
                         "the page")[1])


class Server(unittest.TestCase):
    def metrics(self, port: int) -> str:
        code, text = fetch(port, "/metrics")
        done = subprocess.run([PROMTOOL, "check", "metrics"], input=text.encode("utf-8"),
                              capture_output=True, timeout=100, check=False)
        self.assertEqual((code, done.returncode), (200, 0), done.stderr)
        return text

    @label("servers")
    def test_promtool_accepts_the_metrics_of_a_waiting_and_a_running_node(self):
        if not PROMTOOL:
            skip("there is no promtool here (Debian: prometheus)")
        cluster = Cluster(self, heart(2, "path", **WEB, **PATIENT)).start([0])
        port = port_of(cluster)
        text = self.metrics(port)
        self.assertIn('starling_running{node="0"} 0\n', text)
        self.assertIn('starling_waiting_seconds{node="0",peer="1"}', text)
        self.assertIn(r'name="<img src=x onerror=\"alert(1)\"> & \\ Köln"', text)
        cluster.start([1]).reach(500)
        values = dict(re.findall(r"^starling_(\w+){.*} (\S+)$", self.metrics(port), re.MULTILINE))
        self.assertEqual([values[key] for key in ("running", "members", "link_up")], list("121"))
        self.assertAlmostEqual(
            float(values["objective"]), cluster.nodes[1].progress()["objective"], places=2)

    def test_metrics_and_status_show_the_programs_of_a_job(self):
        job = ReportingJob(self)
        port = job.port()
        for pattern in (r'starling_progress\{node="0"\} [1-9]',
                        r'starling_host_steps_per_second\{node="0",host="1"\} [0.]*[1-9]',
                        r'starling_host_report\{node="0",host="1",name="loss"\} 1.5\n',
                        r'host="1",name="<b>\\"x\\""\} NaN\n'):
            until(lambda: re.search(pattern, fetch(port, "/metrics")[1]), 60, pattern)
        if PROMTOOL:
            self.metrics(port)
        shown = run("starling", "status", job.folder / "run").stdout
        self.assertRegex(shown, r"node 0: running at step \d+, 2 of 2 nodes, progress [1-9]")
        self.assertEqual(len(re.findall(
            r'\n  program 1: \d+ steps, \S+ per s, <b>"x" NaN, loss 1.5 \(\d+ s ago\)', shown)), 1)

    def test_without_a_token_the_page_is_local_and_read_only(self):
        port = port_of(Cluster(self, heart(3, **WEB, **PATIENT)).start([0]))
        self.assertEqual(fetch(port, "/", Host="localhost:9")[0], 200)
        self.assertEqual(fetch(port, "/status.json", Host="127.0.0.1.example")[0], 403)
        self.assertEqual(fetch(port, "/", "POST")[0], 405)
        self.assertEqual(fetch(port, "/config.toml")[0], 404)

    def test_a_token_guards_every_path_and_stays_out_of_the_run_folder(self):
        cluster = Cluster(self, heart(3, **with_token(self), **PATIENT)).start([0])
        port = port_of(cluster)
        for path in ("/", "/metrics", "/status.json"):
            self.assertEqual(fetch(port, path)[0], 401)
            self.assertEqual(fetch(port, path, Authorization=f"Bearer {TOKEN[::-1]}")[0], 401)
            self.assertEqual(fetch(port, path, Authorization=f"Bearer {TOKEN}")[0], 200)
        cluster.until_logged("waiting for")
        for file in cluster.node_folder(0).iterdir():
            self.assertNotIn(TOKEN.encode(), file.read_bytes())

    def test_wrong_settings_are_refused_with_the_reason(self):
        cluster = Cluster(self, heart(3, **WEB, **PATIENT)).start([0])
        short = with_token(self, "short")["local.web_token_file"]
        for setting, reason in {
            "web=0.0.0.0:0": "set local.web_token_file",
            "web=[::]:0": "set local.web_token_file",
            "web=127.0.0.1:70000": "expected a port",
            "web=yes": "expected a port",
            f"web={port_of(cluster)}": "Address already in use",
            f"web_token_file={short}": "at least 16",
        }.items():
            done = run("starling-node", "--config", cluster.config_file, "--id", 1,
                       "--out", cluster.out, "--set", f"local.{setting}")
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(reason, done.stderr)

    def test_a_slow_client_does_not_keep_the_node_alive(self):
        cluster = Cluster(self, heart(3, **WEB, **PATIENT)).start([0])
        with socket.create_connection(("127.0.0.1", port_of(cluster))) as client:
            def has_ended() -> bool:
                with contextlib.suppress(OSError):
                    client.send(b"a")
                return cluster.nodes[0].poll() is not None

            client.send(b"GET /")
            self.assertEqual(fetch(port_of(cluster), "/")[0], 200)
            cluster.nodes[0].signal(signal.SIGINT)
            until(has_ended, 60, "the end of the node")
        self.assertEqual(cluster.nodes[0].poll(), 130)

    def test_oversized_endless_and_slow_requests_end_and_cost_little(self):
        cluster = Cluster(self, heart(3, **WEB, **PATIENT)).start([0])
        address = ("127.0.0.1", port_of(cluster))
        self.assertEqual(fetch(address[1], "/", Range="bytes=0-" + "0" * 8000)[0], 200)
        self.assertEqual(fetch(address[1], "/", Cookie="a" * 20_000)[0], 431)
        before = cluster.nodes[0].memory_peak()
        for begin, more in ((b"GET /", b"a"), (b"GET / HTTP/1.1\r\n", b"A: b\r\n"),
                            (b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n", b"f")):
            client = socket.create_connection(address, 100)
            with client, self.assertRaises(ConnectionError):
                client.sendall(begin)
                for _ in range(1000):
                    client.sendall(more * 100_000)
        with contextlib.ExitStack() as stack:
            slow = [stack.enter_context(socket.create_connection(address, 100)) for _ in range(300)]
            for client in slow:
                with contextlib.suppress(ConnectionError):
                    client.sendall(b"GET /" + b"a" * 15_000)
            self.assertEqual(fetch(address[1], "/")[0], 200)
            for client in slow:
                with contextlib.suppress(ConnectionError):
                    self.assertEqual(client.recv(1), b"")
        if "asan" not in str(programs()):  # it keeps freed memory
            self.assertLess(cluster.nodes[0].memory_peak() - before, 4 << 20)

    def test_the_nodes_of_one_machine_get_a_port_each(self):
        self.assertEqual(web_options({"local": {"web": "[::1]:8080"}}, 2),
                         ["--set", "local.web=[::1]:8082"])
        self.assertEqual(web_options({"local": {"web": "127.0.0.1:0"}}, 2), [])


@label("browser")
class Page(unittest.TestCase):
    def setUp(self):
        if not shutil.which("chromium") or not shutil.which("chromedriver"):
            skip("there is no Chromium here (Debian: chromium chromium-driver python3-selenium)")
        from selenium import webdriver

        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in ("headless", "disable-gpu", "disable-quic", "no-first-run", "disable-sync",
                     "disable-background-networking", "disable-component-update", "no-proxy-server",
                     "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                     "disable-dev-shm-usage", "window-size=1280,1000",
                     *["no-sandbox"] * (os.geteuid() == 0)):
            options.add_argument(f"--{flag}")
        service = webdriver.chrome.service.Service(shutil.which("chromedriver"))
        self.browser = webdriver.Chrome(service=service, options=options)
        self.addCleanup(self.browser.quit)

    def texts(self, selector: str) -> list[str]:
        return self.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector)

    def expect(self, picture: str, patterns: dict[str, str]) -> None:
        for selector, pattern in patterns.items():
            until(lambda: re.search(pattern, "|".join(self.texts(selector))), 60, pattern)
        if folder := os.environ.get("STARLING_SCREENSHOTS"):
            self.browser.save_screenshot(f"{folder}/{picture}.png")

    def test_the_page_shows_a_death_and_a_return(self):
        more = {**with_token(self), **PATIENT, "shared.stop.gradient_norm": 1e-300,
                "local.site": "<b>{id}", "shared.membership.checkpoint_every": 1000}
        cluster = Cluster(self, heart(4, **more)).start([0, 1, 2])
        self.browser.get(f"http://starling:{TOKEN}@127.0.0.1:{port_of(cluster)}/")
        self.expect("start", {"#phase": "waiting", "#members": "3 of 4 .*missing: node 3"})
        self.assertEqual((self.texts("h1"), self.texts("img")), ([NAME], []))
        self.assertEqual(len(self.texts("section[hidden]")), 4)
        cluster.start([3])
        running = {"#phase": "running", "#graph .present text": r"^0\|1\|2\|3$",
                   "#links td": r"^1 <b>1\|up\|[1-9]", "#objective span": r"^0\.3",
                   "#graph .name": r"^<b>0\|<b>1\|<b>2\|<b>3$", "#summary": "checkpoint of step",
                   "#mixing": r"^Spectral gap: 0\.\d{3}$"}
        self.expect("running", running)
        until(lambda: len(self.texts(".curve")) == 3, 60, "three curves")
        cluster.nodes[1].signal(signal.SIGKILL)
        cluster.wait(60, [cluster.nodes[1]])
        self.expect("death", {"#phase": "waiting", "#graph .missing text": "^1$",
                              "#waits": r"node 0 \(<b>0\) waits for node 1",
                              "#links td": r"^1 <b>1\|down"})
        cluster.restart(1)
        self.expect("return", {**running, "#events": "node 1 is present.*node 1 is missing"})
        self.assertEqual(run("starling", "switch", cluster.out, "base_graph").returncode, 0)
        self.expect("schedule", {"#mixing": "^The graph changes in every round"})
        self.assertEqual(self.browser.get_log("browser"), [])
        cluster.close()
        self.expect("end", {"#phase": "no answer"})

    def test_the_page_shows_the_programs_of_a_job(self):
        job = ReportingJob(self)
        self.browser.get(f"http://127.0.0.1:{job.port()}/")
        self.expect("job", {"#summary": "progress [1-9]",
                            "#hosts td": r'\|1\|[1-9]\d*\|[^|]+\|<b>"x" NaN, loss 1\.500\|'})
        self.assertEqual((self.texts("b"), self.browser.get_log("browser")), ([], []))


if __name__ == "__main__":
    unittest.main()
