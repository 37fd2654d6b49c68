"""docs/reference/python.md, from the docstrings and the stubs of the package.

It reads the files and imports nothing, so it needs neither the library nor PyTorch. The stubs say
what is public and give the types. The sources give the text.
"""

import ast
import copy
import pathlib
import re
from collections.abc import Iterator

from manual.comments import markdown

INTRODUCTION = """\
# Python API

<!-- Generated from the docstrings and stubs in python/starling by tools/manual/python_api.py. -->

[Your program as a node](../embedding.md) and [PyTorch](../pytorch.md) show these in use.
"""
COLUMNS = 84
RETURNED = ("Fit", "Mixing", "ModelNode", "FurtherModel")  # users never call their constructors
Definition = ast.FunctionDef | ast.ClassDef


def statements(file: pathlib.Path) -> list[ast.stmt]:
    return ast.parse(file.read_text("utf-8")).body


def definitions(file: pathlib.Path, name: str) -> list[tuple[pathlib.Path, Definition]]:
    """Several if it is overloaded. Follows imports inside the package, to a stub if it can."""
    found = []
    for item in statements(file):
        if isinstance(item, (ast.FunctionDef, ast.ClassDef)) and item.name == name:
            found.append((file, item))
        elif isinstance(item, ast.ImportFrom) and item.level == 1:
            if any(alias.name == name for alias in item.names):
                other = file.parent / ((item.module or "__init__").replace(".", "/") + file.suffix)
                return definitions(other if other.exists() else other.with_suffix(".py"), name)
    return found


def members(file: pathlib.Path, kind: ast.ClassDef) -> Iterator[ast.stmt]:
    """Its own, and then those of its private bases, which have no section."""
    yield from kind.body
    for base in kind.bases:
        for place, found in definitions(file, ast.unparse(base)):
            is_private = found.name.startswith("_") or place.parent.name.startswith("_")
            if is_private and isinstance(found, ast.ClassDef):
                yield from members(place, found)


def name_of(member: ast.stmt) -> str:
    if isinstance(member, ast.AnnAssign):
        return ast.unparse(member.target)
    return member.name if isinstance(member, ast.FunctionDef) else "_"


def signature(member: ast.stmt, name: str) -> str:
    if not isinstance(member, ast.FunctionDef):
        return ast.unparse(member)
    result = ast.unparse(member.returns) if member.returns else "None"
    if "property" in map(ast.unparse, member.decorator_list):
        return f"{name}: {result}"
    arguments = copy.deepcopy(member.args)
    arguments.args = [argument for argument in arguments.args if argument.arg != "self"]
    # A line may end at a comma that no bracket encloses.
    pieces = re.findall(r"(?:\[(?:\[(?:\[.*?\]|.)*?\]|.)*?\]|[^,])+,? ?", ast.unparse(arguments))
    pieces = [piece.replace("=", " = ", ":" in piece) for piece in pieces] or [""]
    pieces[-1] += ")" if result == "None" else f") -> {result}"
    lines = [f"{name}("]
    for piece in pieces:
        if len(lines[-1] + piece) > COLUMNS:
            lines[-1:] = [lines[-1].rstrip(), "    "]
        lines[-1] += piece
    return "\n".join(lines)


def entry(heading: str, signatures: list[str], text: str | None) -> str:
    code = ["```python\n" + "\n".join(signatures) + "\n```"] if signatures else []
    return "\n\n".join([heading, *code, *([markdown(text, "python")] if text else [])]) + "\n"


def class_entries(name: str, declared: list[ast.stmt], written: list[ast.stmt],
                  text: str | None, bases: list[str]) -> Iterator[str]:
    constructors = [signature(item, name) for item in declared if name_of(item) == "__init__"]
    fields = [item for item in declared if isinstance(item, ast.AnnAssign)]
    texts = {item.name: ast.get_docstring(item) for item in reversed(written)
             if isinstance(item, ast.FunctionDef) and ast.get_docstring(item)}
    outline = [f"class {name}({', '.join(bases)})"] if bases else []
    outline += [f"    {ast.unparse(item)}" for item in fields
                if name_of(item) not in texts and not name_of(item).startswith("_")]
    outline += [] if name in RETURNED else constructors
    yield entry(f"### {name}", outline, text)
    is_callback = any(base.endswith("Callback") for base in bases)  # a framework calls its methods
    for member in dict.fromkeys(() if is_callback else map(name_of, declared)):
        forms = [item for item in declared if name_of(item) == member]
        if not member.startswith("_") and (member in texts or forms[0] not in fields):
            yield entry(f"#### {name}.{member}", [signature(item, member) for item in forms],
                        texts.get(member))


def entries(source: pathlib.Path, name: str) -> Iterator[str]:
    stub = source.with_suffix(".pyi")
    declared = definitions(stub if stub.exists() else source, name)
    written = definitions(source, name)
    if not declared or not written:
        raise LookupError(f"{name} is public in {source.name}, but its source or stub lacks it")
    (stub, first), (source, implementation) = declared[0], written[-1]
    text = ast.get_docstring(implementation)
    if isinstance(first, ast.ClassDef) and isinstance(implementation, ast.ClassDef):
        bases = [base for base in map(ast.unparse, first.bases) if not base.startswith("_")]
        yield from class_entries(name, list(members(stub, first)),
                                 list(members(source, implementation)), text, bases)
    else:
        yield entry(f"### {name}", [signature(item, name) for _, item in declared], text)


def public_names(source: pathlib.Path) -> list[str]:
    """Functions first, then Node, then the other classes."""
    body = statements(source)
    for item in body:
        if isinstance(item, ast.Assign) and ast.unparse(item.targets[0]) == "__all__":
            names: list[str] = ast.literal_eval(item.value)
            return sorted(names, key=lambda name: (name[0].isupper(), name != "Node", name))
    return [item.name for item in body
            if isinstance(item, (ast.FunctionDef, ast.ClassDef)) and item.name[0] != "_"]


def type_names(stub: pathlib.Path) -> list[str]:
    """The private names in the signatures."""
    return [ast.unparse(item).replace(": TypeAlias", "").replace("\n\n", "\n")
            for item in (statements(stub) if stub.exists() else ())
            if re.match(r"_\w+(: TypeAlias| = TypeVar)|class _\w+\(Protocol", ast.unparse(item))]


def page(package: pathlib.Path) -> str:
    parts = [INTRODUCTION]
    others = sorted(package.glob("[a-z]*.py"), key=lambda file: (file.stem != "torch", file.stem))
    for source in [package / "__init__.py", *others]:
        module = package.name + ("" if source.stem == "__init__" else f".{source.stem}")
        text = ast.get_docstring(ast.parse(source.read_text("utf-8")), clean=False)
        parts.append(entry(f"## {module}", [], text and re.sub(r" \(docs/.*?\)", "", text)))
        for name in public_names(source):
            parts += entries(source, name)
        if types := type_names(source.with_suffix(".pyi")):
            parts.append(entry(f"### Types of {module}", types, None))
    return "\n".join(parts)
