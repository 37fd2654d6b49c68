"""Turns a docstring or a comment of a public header into Markdown.

Both have the same three kinds of paragraphs: sentences, indented code, and fields. A field is a
name, such as that of an argument or `Errors`, with its text in a column to the right.
"""

import re
import textwrap

COLUMNS = 120
FIELD = re.compile(r"([\w*, ]{0,24}?\w) {2,}(?=\S)")


def escaped(text: str) -> str:
    """Signs outside of `code` keep their meaning."""
    def escape(found: re.Match[str]) -> str:
        return found[0] if len(found[0]) > 1 else "\\" + found[0]
    return re.sub(r"`[^`]+`|[*<\\]|(?<![\w])_|_(?!\w)|\](?=\()", escape, " ".join(text.split()))


def wrapped(text: str, indent: str = "") -> str:
    """No line may begin with a sign that opens a list, a quote or a heading."""
    glued = re.sub(r" (?=[-+>#=]|\d+[.)] )", "\0", text)
    lines = textwrap.wrap(glued, COLUMNS, subsequent_indent=indent, break_long_words=False,
                          break_on_hyphens=False)
    return "\n".join(lines).replace("\0", " ")


def fields(paragraph: str) -> str:
    items = []
    for field in re.split(r"\n(?=\S)", paragraph):
        named = FIELD.match(field)
        name = named[1] if named else field.split()[0]
        shown = f"*{name}*" if name[0].isupper() and len(name) > 1 else f"`{name}`"
        items.append(wrapped(f"- {shown}: {escaped(field[len(name):])}", "  "))
    return "\n".join(items)


def markdown(text: str, language: str) -> str:
    parts = []
    for paragraph in re.split(r"\n\s*\n", text.strip("\n")):
        if paragraph.startswith("  "):
            parts.append(f"```{language}\n{textwrap.dedent(paragraph)}\n```")
        elif FIELD.match(paragraph):
            parts.append(fields(paragraph))
        else:
            parts.append(wrapped(escaped(paragraph)))
    return "\n\n".join(parts)
