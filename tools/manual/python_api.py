"""docs/reference/python.md, from the docstrings and the stubs of the package.

It reads the files and imports nothing, so it needs neither the library nor PyTorch. The stubs say
what is public, and give the types of results. The sources give the arguments and the text.
"""

import ast
import copy
import pathlib
import re
import textwrap
from collections.abc import Iterator, Sequence

from manual.comments import escaped, markdown, wrapped

INTRODUCTION = """\
# Python API

<!-- Generated from the docstrings and stubs in python/starling by tools/manual/python_api.py. -->

[Your program as a node](../embedding.md), [PyTorch](../pytorch.md) and
[scikit-learn estimators](../sklearn.md) show these in use.
Type checkers and editors find the type of each argument in the package.
"""
COLUMNS = 84
# Users never call their constructors.
RETURNED = ("Fit", "FurtherModel", "LocalNode", "Mixing", "ModelNode", "NodeFailed")
FIRST = ("Node", "ModelNode")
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
            is_private = found.name.startswith("_") or "_torch" in place.parts
            if is_private and isinstance(found, ast.ClassDef):
                yield from members(place, found)


def name_of(member: ast.stmt) -> str:
    if isinstance(member, ast.AnnAssign):
        return ast.unparse(member.target)
    return member.name if isinstance(member, ast.FunctionDef) else "_"


def result(forms: Sequence[ast.stmt]) -> str:
    """Empty if overloads differ in it, or if it tells a reader nothing."""
    types = [form.annotation if isinstance(form, ast.AnnAssign) else getattr(form, "returns", None)
             for form in forms]
    texts = {ast.unparse(kind) for kind in types if kind}
    text = texts.pop().replace("NDArray[Any]", "NDArray").strip("'") if len(texts) == 1 else ""
    return "" if text in ("None", "Any") or re.search(r"\b_", text) else text


def signature(name: str, function: ast.FunctionDef, returned: str = "") -> str:
    arguments = copy.deepcopy(function.args)
    for argument in ast.walk(arguments):
        if isinstance(argument, ast.arg):
            argument.annotation = None
    listed = re.sub(r"^self(, /)?(, )?", "", ast.unparse(arguments))
    call = textwrap.fill(f"{name}({listed})", COLUMNS, subsequent_indent="    ")
    return f"{call} -> {returned}" if returned else call


def entry(heading: str, signatures: list[str], text: str | None) -> str:
    code = ["```python\n" + "\n".join(signatures) + "\n```"] if signatures else []
    return "\n\n".join([heading, *code, *([markdown(text, "python")] if text else [])]) + "\n"


def member_entries(name: str, declared: list[ast.stmt], written: dict[str, ast.FunctionDef],
                   owners: dict[str, str]) -> Iterator[str]:
    """A list of attributes and short methods, then a section for each other method.

    owners  the class under which each text already stands
    """
    attributes, short, methods = [], [], []
    borrowed: dict[str, list[str]] = {}
    for member in dict.fromkeys(name_of(item) for item in declared if name_of(item)[0] != "_"):
        forms = [item for item in declared if name_of(item) == member]
        function = written.get(member)
        text = function and ast.get_docstring(function)
        if not function or not text:
            if isinstance(forms[0], ast.FunctionDef):  # the class forwards it
                borrowed.setdefault("Node", []).append(f"`{member}`")
        elif (owner := owners.setdefault(f"{member} {text}", name)) != name:
            borrowed.setdefault(owner, []).append(f"`{member}`")
        elif "property" in map(ast.unparse, function.decorator_list):
            attributes.append(wrapped(f"- `{member}` (`{result(forms)}`): {escaped(text)}", "  "))
        elif "\n\n" not in text:
            call = signature(member, function, result(forms))
            short.append(wrapped(f"- `{call}`: {escaped(text)}", "  "))
        else:
            methods.append(entry(f"#### {name}.{member}",
                                 [signature(member, function, result(forms))], text))
    for owner, names in borrowed.items():
        yield wrapped(f"As in [{owner}](#{owner.lower()}): {', '.join(names)}.") + "\n"
    if attributes or short:
        yield "\n".join(["Members:\n", *attributes, *short, ""])
    yield from methods


def without_repeats(name: str, text: str, owners: dict[str, str]) -> str:
    """Replaces the paragraphs that an earlier class has, too, by the name of that class."""
    paragraphs = []
    for paragraph in text.split("\n\n"):
        owner = owners.setdefault(paragraph, name)
        paragraphs.append(paragraph if owner == name else f"As {owner}, except for the following.")
    return "\n\n".join(dict.fromkeys(paragraphs))


def entries(source: pathlib.Path, module: str, name: str, owners: dict[str, str]) -> Iterator[str]:
    stub = source.with_suffix(".pyi")
    declared = definitions(stub if stub.exists() else source, name)
    written = definitions(source, name)
    if not declared or not written:
        raise LookupError(f"{name} is public in {source.name}, but its source or stub lacks it")
    (stub, first), (source, implementation) = declared[0], written[-1]
    text = ast.get_docstring(implementation) or ""
    if isinstance(implementation, ast.FunctionDef):
        returned = result([item for _, item in declared])
        yield entry(f"### {name}", [signature(name, implementation, returned)], text)
        return
    assert isinstance(first, ast.ClassDef)
    # The first definition counts: a setter follows its property, and a base follows its class.
    functions = {item.name: item for item in reversed(list(members(source, implementation)))
                 if isinstance(item, ast.FunctionDef)}
    bases = [base for base in map(ast.unparse, first.bases)
             if not base.startswith("_") and source.stem != "sklearn"]
    outline = [f"class {name}({', '.join(bases)})"] if bases else []
    if "__init__" in functions and name not in RETURNED:
        outline.append(signature(name, functions["__init__"]))
    yield entry(f"### {name}", outline, without_repeats(f"{module}.{name}", text, owners))
    if not any(base.endswith("Callback") for base in bases):  # a framework calls those methods
        yield from member_entries(name, list(members(stub, first)), functions, owners)


def public_names(source: pathlib.Path) -> list[str]:
    """Functions first, then the main class, then the other classes."""
    body = statements(source)
    for item in body:
        if isinstance(item, ast.Assign) and ast.unparse(item.targets[0]) == "__all__":
            names: list[str] = ast.literal_eval(item.value)
            return sorted(names, key=lambda name: (name[0].isupper(), name not in FIRST, name))
    return [item.name for item in body
            if isinstance(item, (ast.FunctionDef, ast.ClassDef)) and item.name[0] != "_"]


def page(package: pathlib.Path) -> str:
    parts = [INTRODUCTION]
    owners: dict[str, str] = {}
    others = sorted(package.glob("[a-z]*.py"), key=lambda file: (file.stem != "torch", file.stem))
    for source in [package / "__init__.py", *others]:
        module = package.name + ("" if source.stem == "__init__" else f".{source.stem}")
        text = ast.get_docstring(ast.parse(source.read_text("utf-8")), clean=False)
        parts.append(entry(f"## {module}", [], text and re.sub(r" \(docs/.*?\)", "", text)))
        for name in public_names(source):
            parts += entries(source, module, name, owners)
    return "\n".join(parts)
