#!/usr/bin/env python3
"""The manual builds as a site without a broken link, and its generated pages are current.

Argument: the folder of the built programs. STARLING_UPDATE_DOCS=1 rewrites the generated pages.
STARLING_SCREENSHOTS names a folder for pictures from the browser.
"""

import ast
import functools
import html.parser
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tools"), str(ROOT / "tests/runner")]

from cases import label  # noqa: E402
from manual import c_api, commands, comments, keys, python_api  # noqa: E402

SCRATCH = tempfile.TemporaryDirectory(prefix="starling-site-")
unittest.addModuleCleanup(SCRATCH.cleanup)


def build_site(*words) -> subprocess.CompletedProcess:
    if not shutil.which("sphinx-build"):
        raise unittest.SkipTest("no Sphinx (Debian: python3-sphinx python3-myst-parser furo)")
    return subprocess.run([sys.executable, ROOT / "tools/build-site", *words], text=True,
                          capture_output=True, check=False)


@functools.cache
def manual() -> pathlib.Path:
    site = pathlib.Path(SCRATCH.name, "manual")
    done = build_site(site)
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return site


class Page(html.parser.HTMLParser):
    """The anchors of a page, what it links, and what it loads."""

    def __init__(self, file: pathlib.Path):
        super().__init__()
        self.anchors, self.links, self.loads = set(), set(), set()
        self.feed(file.read_text("utf-8"))

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == "id":
                self.anchors.add(value)
            elif name in ("href", "src"):
                (self.links if tag == "a" else self.loads).add(value)


def broken_links(site: pathlib.Path) -> list[str]:
    """Also whatever a page would load from the network."""
    pages = {file: Page(file) for file in site.rglob("*.html")}
    broken = []
    for file, page in pages.items():
        for link in page.links | page.loads:
            parts = urllib.parse.urlsplit(link)
            name = urllib.parse.unquote(parts.path) or file.name
            target = pathlib.Path(os.path.normpath(file.parent / name))
            if parts.scheme or parts.netloc:
                works = link not in page.loads
            else:
                works = (target.is_file() and site in target.parents
                         and (not parts.fragment or parts.fragment in pages[target].anchors))
            if not works:
                broken.append(f"{file.relative_to(site)}: {link}")
    return sorted(broken)


class Site(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.site = self.folder / "site"

    def build(self, files: dict[str, str]) -> subprocess.CompletedProcess:
        for name, text in files.items():
            (self.folder / "project" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / "project" / name).write_text(text, "utf-8")
        return build_site("--project", self.folder / "project", self.site)

    def test_the_manual_has_every_page_and_no_broken_link(self):
        self.assertEqual(broken_links(manual()), [])
        reachable = Page(manual() / "glossary.html").links  # by its navigation
        for page in (ROOT / "docs").rglob("*.md"):
            name = str(page.relative_to(ROOT / "docs").with_suffix(".html"))
            self.assertIn(name.replace("glossary.html", "#"), reachable)
        self.assertEqual([file for file in manual().rglob("*") if file.is_symlink()], [])

    def test_a_file_outside_the_manual_becomes_a_page_and_stays_text(self):
        self.site.mkdir()
        (self.site / "searchindex.js").touch()
        (self.site / "earlier.html").touch()
        done = self.build({
            "docs/index.md": "# A\n\n[b](../x/b.txt) [x](../x) [c](../C.md#c-d) `f[0](y)` --set",
            "x/b.txt": "```\n<script>alert(1)</script>\n", "C.md": "# C, `d`\n[a](docs/index.md)"})
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(broken_links(self.site), [])
        self.assertFalse((self.site / "earlier.html").exists())
        self.assertIn("source/C.html#c-d", Page(self.site / "index.html").links)
        self.assertRegex((self.site / "index.html").read_text("utf-8"), r"f\[0\]\(y\).* --set")
        for name in "source/x.html", "source/x/b-txt.html":
            self.assertIn("```\n&lt;script&gt;alert(1)", (self.site / name).read_text("utf-8"))

    def test_a_broken_manual_is_refused(self):
        for files, named in (({"docs/index.md": "# A\n[b](../gone.py)"}, "gone.py"),
                             ({"docs/index.md": "# A\n[b](#gone)", "docs/data.md": "# Unlisted"},
                              r"(?s)(?=.*['#]gone)(?=.*data\.md)")):
            done = self.build(files)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr, named)
            self.assertFalse(self.site.exists())

    def test_a_folder_with_other_files_stays(self):
        self.site.mkdir()
        (self.site / "index.html").write_text("mine", "utf-8")
        self.assertIn("is no site", self.build({"docs/index.md": "# A"}).stderr)
        self.assertEqual((self.site / "index.html").read_text("utf-8"), "mine")

    def test_the_check_of_links_finds_what_is_missing(self):
        (self.folder / "a.html").write_text(
            '<a id="x" href="#x"><a href="#y"><a href="b.html"><a href="https://a.example">'
            '<img src="https://b.example">', "utf-8")
        self.assertEqual(broken_links(self.folder),
                         ["a.html: #y", "a.html: b.html", "a.html: https://b.example"])


class Generated(unittest.TestCase):
    maxDiff = 2000

    def expect(self, name: str, text: str):
        file = ROOT / "docs/reference" / name
        if os.environ.get("STARLING_UPDATE_DOCS"):
            file.write_text(text, "utf-8")
        self.assertEqual(file.read_text("utf-8"), text,
                         "update it: STARLING_UPDATE_DOCS=1 ctest --preset release -R site_test$")

    def test_the_commands_are_current_and_complete(self):
        text = commands.page(PROGRAMS)
        self.expect("commands.md", text)
        names = subprocess.check_output([PROGRAMS / "starling", "complete", ""], text=True).split()
        headings = ", ".join(re.findall(r"^## (.*)", text, re.MULTILINE)).split(", ")
        self.assertLessEqual({*names, "graph inspect"} - {"help"}, set(headings))
        for heading, section in re.findall(r"(?ms)^## ([^,\n]*)(.*?)(?=^## |\Z)", text):
            printed = subprocess.check_output([PROGRAMS / "starling", *heading.split(), "--help"],
                                              text=True)
            for option in set(re.findall(r"(?m)^  (--[\w-]+)", printed)) - {"--help", "--version"}:
                self.assertRegex(section, rf"(?m)^  {option} |`{option}`", heading)

    def test_the_table_of_keys_is_current_and_complete(self):
        text = keys.page(PROGRAMS, (ROOT / "docs/reference/configuration.md").read_text("utf-8"))
        self.expect("configuration.md", text)
        printed = subprocess.check_output([PROGRAMS / "starling", "help", "keys"], text=True)
        names = re.findall(r"(?m)^(?:shared|local)\.\S+", printed)
        self.assertEqual(re.findall(r"`((?:shared|local)\.\S+)`", text.split(keys.BEGIN)[1]), names)

    def test_a_key_keeps_its_choices_and_a_narrow_range(self):
        for expected, shown in (("`a`, `b`", "`a`, `b`"), ("a whole number from 1 to 8", "1 to 8"),
                                ("a number from -1 to 0.999999999, or auto", "-1 to below 1"),
                                ("a number > 0 and <= 1", "at most 1"), ("a number >= 0", ""),
                                ("a whole number from 1 to 1000000", ""), ("text", "")):
            self.assertEqual(keys.values(expected), shown)

    def test_the_python_api_is_current_and_complete(self):
        text = python_api.page(ROOT / "python/starling")
        self.expect("python.md", text)
        for stub in (ROOT / "python/starling").glob("*.pyi"):
            source = re.sub(r"(?ms)^class _\w+\(Protocol.*?\n\n", "", stub.read_text("utf-8"))
            for name in re.findall(r"(?m)^ *(?:def|class) ([a-zA-Z]\w*)", source):
                self.assertRegex(text, rf"(?m)^(### |#### \w+\.|- `){name}\b")
            for function in ast.parse(source).body:
                if isinstance(function, ast.FunctionDef) and function.name[0] != "_":
                    section = text.split(f"\n### {function.name}\n")[1].split("\n#")[0]
                    for argument in *function.args.args, *function.args.kwonlyargs:
                        self.assertRegex(section, rf"\b{argument.arg}\b")

    def test_the_c_api_is_current_and_complete(self):
        text = c_api.page(ROOT)
        self.expect("c.md", text)
        self.assertRegex(text, r"### BasicNode\n\n[^#]*```text\nstarling::Node.*\nwhile")
        header = (ROOT / "include/starling/starling.h").read_text("utf-8")
        for name in re.findall(r"^STARLING_API .*?(\w+)\(", header, re.MULTILINE):
            self.assertRegex(text, rf"(?m)^`[\w *]+ {name}\(")
        for name in "Node", "FloatNode", "Minimum", "minimize":  # they follow the private members
            self.assertIn(f"\n### {name}\n", text)
        self.assertNotIn("private:", text)

    def test_a_method_loses_its_comment_only_if_a_c_function_has_its_name(self):
        kept = "  // B.\n  int id(int n) {\n    return starling_idle(n);\n  }\n"
        code = "  int id() { return starling_id(node_); }\n"
        self.assertEqual(c_api.without_repeated_comments(f"{kept}  // A.\n{code}"), kept + code)

    def test_a_class_keeps_its_declarations_and_loses_its_bodies(self):
        code = ('struct A {\n  A(int n = {}) : n_(n) { if (n) { f("}", \'"\'); } }\n'
                '  int g() const { f(""); }\n};')
        self.assertEqual(c_api.without_bodies(code),
                         "struct A {\n  A(int n = {});\n  int g() const;\n};")

    def test_a_comment_keeps_its_signs_code_and_fields(self):
        text = "In <a> and `<b>`, x*y.\n\n  f(x)\n\nn       of x,\n        or 0\nErrors  Lost"
        self.assertEqual(comments.markdown(text, "c"),
                         "In \\<a> and `<b>`, x\\*y.\n\n```c\nf(x)\n```\n\n"
                         "- `n`: of x, or 0\n- *Errors*: Lost")


@label("browser")
class Browser(unittest.TestCase):
    def setUp(self):
        if not (shutil.which("chromium") and shutil.which("chromedriver")):
            self.skipTest("no Chromium (Debian: chromium chromium-driver python3-selenium)")
        from selenium import webdriver

        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in ("headless", "disable-gpu", "no-first-run", "disable-background-networking",
                     "disable-component-update", "no-proxy-server", "disable-dev-shm-usage",
                     "host-resolver-rules=MAP * ~NOTFOUND", *["no-sandbox"] * (os.geteuid() == 0)):
            options.add_argument(f"--{flag}")
        service = webdriver.chrome.service.Service(shutil.which("chromedriver"))
        self.browser = webdriver.Chrome(service=service, options=options)
        self.addCleanup(self.browser.quit)

    def test_pages_fit_a_phone_and_a_desk_and_show_their_pictures(self):
        for width in 390, 1400:
            self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
                "width": width, "height": 1800, "deviceScaleFactor": 1, "mobile": False})
            for name in "index", "mixing", "tutorials/pytorch", "reference/python", "reference/c":
                with self.subTest(width=width, page=name):
                    self.browser.get((manual() / f"{name}.html").as_uri())
                    if folder := os.environ.get("STARLING_SCREENSHOTS"):
                        picture = f"{name.replace('/', '-')}-{width}.png"
                        self.browser.save_screenshot(f"{folder}/{picture}")
                    needed, pictures = self.browser.execute_script(
                        "return [document.documentElement.scrollWidth,"
                        "        [...document.images].map(image => image.naturalWidth)]")
                    self.assertLessEqual(needed, width)
                    self.assertTrue(all(pictures) and (pictures or name != "mixing"))
                    errors = [entry["message"] for entry in self.browser.get_log("browser")]
                    self.assertEqual(errors, [])

    def test_the_search_works_without_a_server(self):
        self.browser.implicitly_wait(120)
        self.browser.get((manual() / "search.html").as_uri() + "?q=hold_limit")
        found = self.browser.find_element("css selector", "ul.search a[href*='failures.html']")
        self.assertIn("Failures", found.text)


if __name__ == "__main__":
    PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
