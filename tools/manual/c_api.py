"""docs/reference/c.md, from the public headers.

This is no parser of C++. It relies on the format of these headers: an empty line separates two
declarations, and a comment precedes what it describes.
"""

import pathlib
import re
from collections.abc import Iterator

from manual.comments import markdown

INTRODUCTION = """\
# C and C++ API

<!-- Generated from the public headers by tools/manual/c_api.py. -->

[Your program as a node](../embedding.md) shows these in use.
"""
HEADERS = {"include/starling/node.h": ("C++", "cpp"),
           "include/starling/starling.h": ("C", "c"),
           "consensus/objectives/starling_objective.h": ("Plugins", "c")}

COMMENT = r"//[^\n]*|/\*.*?\*/"
TOKEN = re.compile(rf'{COMMENT}|"(?:\\.|[^"\\])*"|.', re.DOTALL)
# Lines that only a compiler needs.
FRAME = re.compile(r"^(#ifdef __cplusplus\n.*\n#endif|#(pragma|include|ifndef|endif).*"
                   r"|#define \w+(_H|_API .*)|namespace \w+ \{|\}  // namespace.*)\n", re.MULTILINE)
PRIVATE = re.compile(r"\n* private:\n.*?(?=\n\};)", re.DOTALL)
NAME = re.compile(r"^(?:\} |class |struct |using |#define )(\w+)|^\w[\w :*<>]*?(\w+)\(|"
                  r"^typedef .* (\w+);", re.MULTILINE)


def without_bodies(header: str) -> str:
    """Replaces the body and the initializers of each function by a semicolon."""
    kept, statement, parentheses, skipped = "", "", 0, 0
    for token in TOKEN.findall(header):
        if skipped:
            skipped += (token == "{") - (token == "}")
            continue
        parentheses += (token == "(") - (token == ")")
        if token == "{" and not parentheses and re.search(r"\)[\w\s]*$", statement):
            kept = re.sub(r"\)\s*: [^;]*$", ")", kept).rstrip() + ";"
            statement, skipped = "", 1
            continue
        kept += token
        if len(token) == 1:
            statement = "" if token in ";{}" and not parentheses else statement + token
    return kept


def comment_text(comment: str) -> str:
    return re.sub(r"^(//|/\*| \*) ?", "", comment.strip().removesuffix("*/").rstrip(),
                  flags=re.MULTILINE)


def sections(header: str, language: str) -> Iterator[str]:
    text = PRIVATE.sub("", without_bodies(FRAME.sub("", header))).replace("STARLING_API ", "")
    text = re.sub(r"^([^/\n].*;\n)(?=/[/*])", r"\1\n", text, flags=re.MULTILINE)
    # A line that is indented continues the declaration above it.
    for block in filter(None, map(str.strip, re.split(r"\n\n+(?=\S)", text))):
        lead = re.match(r"(//[^\n]*\n?)+|/\*.*?\*/\n?", block, re.DOTALL)
        code = block[lead.end():] if lead else block
        found = NAME.findall(re.sub(COMMENT, "", code, flags=re.DOTALL))
        if names := dict.fromkeys("".join(groups) for groups in found):
            yield f"### {', '.join(names)}\n"
        if lead:
            description = re.sub(r" \(docs/.*?\)", "", comment_text(lead[0]))
            yield markdown(description, "text") + "\n"
        if code:
            yield f"```{language}\n{code}\n```\n"


def page(project: pathlib.Path) -> str:
    parts = [INTRODUCTION]
    for path, (title, language) in HEADERS.items():
        parts += [f"## {title}\n", f"From [{pathlib.Path(path).name}](../../{path}).\n"]
        parts += sections((project / path).read_text("utf-8"), language)
    return "\n".join(parts)
