"""Turns the Markdown of docs/ into sources for Sphinx.

The pages must stay readable without Sphinx, so they have none of its directives. That leaves two
gaps, which a copy of the pages fills:

- Sphinx takes its navigation from `toctree` directives. Each section of index.md becomes one, with
  the pages that this section is the first to link.
- A page may link any file of the project, but an installed site has no project around it. Each such
  file or folder becomes a page below source/.
"""

import os
import pathlib
import re
import shutil
from collections.abc import Callable

FENCE = re.compile(r"^(`{3,}).*?^\1$", re.MULTILINE | re.DOTALL)
# Code is matched, too, so that `f[i](x)` is not taken for a link.
CODE_OR_LINK = re.compile(rf"{FENCE.pattern}|`[^`]+`|\]\((?P<link>[^()\s]+)\)", FENCE.flags)
UNKNOWN_LANGUAGE = re.compile(r"^```faults$", re.MULTILINE)  # to Pygments
PICTURES = (".svg", ".png")
LANGUAGES = {".py": "python", ".c": "c", ".h": "cpp", ".cc": "cpp", ".toml": "toml", ".sh": "sh",
             ".yaml": "yaml", ".service": "ini"}


class BrokenManual(Exception):
    """The message says which page is wrong, or what is missing."""


def replace_links(text: str, replace: Callable[[str], str]) -> str:
    """Applies a function to the target of each link inside the project."""
    def replaced(found: re.Match[str]) -> str:
        link = found["link"]
        return found[0] if not link or re.match(r"\w+:", link) else f"]({replace(link)})"
    return CODE_OR_LINK.sub(replaced, text)


def listing(file: pathlib.Path) -> str:
    try:
        text = file.read_text("utf-8")
    except UnicodeDecodeError:
        return "This file is no text. It is a part of the source code.\n"
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
    return f"{fence}{LANGUAGES.get(file.suffix, 'text')}\n{text.rstrip()}\n{fence}\n"


class Stage:
    """The copy of the manual, and of everything that it links."""

    def __init__(self, project: pathlib.Path, folder: pathlib.Path) -> None:
        self.project, self.docs, self.folder = project, project / "docs", folder
        self.copied: set[pathlib.Path] = set()

    def place_of(self, path: pathlib.Path) -> pathlib.Path:
        if path.is_file() and path.is_relative_to(self.docs) and path.suffix in (".md", *PICTURES):
            return self.folder / path.relative_to(self.docs)
        # Without dots, so that a server neither hides a page nor mistakes its type.
        name = str(path.relative_to(self.project).with_name(path.name.removesuffix(".md")))
        suffix = path.suffix if path.suffix in PICTURES else ".md"
        return self.folder / "source" / (name.replace(".", "-") + suffix)

    def copy(self, path: pathlib.Path) -> pathlib.Path:
        place = self.place_of(path)
        if path in self.copied:
            return place
        self.copied.add(path)
        place.parent.mkdir(parents=True, exist_ok=True)
        if path.suffix in PICTURES:
            shutil.copyfile(path, place)
        elif place.is_relative_to(self.folder / "source"):
            place.write_text("---\norphan: true\n---\n" + self.page_of(path), "utf-8")
        else:
            place.write_text(self.page_of(path), "utf-8")
        return place

    def page_of(self, path: pathlib.Path) -> str:
        if path.suffix == ".md":
            text = UNKNOWN_LANGUAGE.sub("```text", path.read_text("utf-8"))
            return replace_links(text, lambda link: self.follow(path, link))
        title = f"# `{path.relative_to(self.project)}`\n\n"
        if path.is_file():
            return title + listing(path)
        files = sorted(file for file in path.iterdir() if file.is_file())
        return title + "\n".join(f"## `{file.name}`\n\n{listing(file)}" for file in files)

    def follow(self, page: pathlib.Path, link: str) -> str:
        name, mark, anchor = link.partition("#")
        target = (page.parent / name).resolve() if name else page
        if not target.exists() or self.project not in target.parents:
            where = page.relative_to(self.project)
            raise BrokenManual(f"{where}: the link {link} leads to no file of the project")
        return os.path.relpath(self.copy(target), self.place_of(page).parent) + mark + anchor


def navigation(index: str) -> str:
    """One hidden toctree for each section of the first page."""
    trees, listed = [], set()
    for section in re.split(r"^## ", FENCE.sub("", index), flags=re.MULTILINE)[1:]:
        linked = dict.fromkeys(re.findall(r"\]\((?!source/)([\w/-]+)\.md\)", section))
        if pages := [page for page in linked if page not in listed]:
            listed.update(pages)
            caption = section.partition("\n")[0]
            trees.append("\n".join(["", "```{toctree}", ":hidden:", f":caption: {caption}", "",
                                    *pages, "```", ""]))
    return "".join(trees)


def stage(project: pathlib.Path, folder: pathlib.Path) -> None:
    if not (project / "docs/index.md").is_file():
        raise BrokenManual(f"{project} has no docs/index.md")
    copy = Stage(project, folder)
    for page in sorted(copy.docs.rglob("*.md")):
        copy.copy(page)
    index = (folder / "index.md").read_text("utf-8")
    (folder / "index.md").write_text(index + navigation(index), "utf-8")
