"""Rules for every text file of the project.

A rule takes a path inside the project and the text. It returns (line, complaint) pairs.
"""

import re
import subprocess

LAYERS = ("topology", "consensus", "cuda", "node", "tools")
COLUMNS = 100

# The files that may include each external library.
MAY_INCLUDE = {
    r"<zmq\.|zmq": r"node/network/transport/|node/addressing/|tools/bench/|tests/node/",
    r"<openssl/": r"node/network/transport/sealed_frames\.cc|tests/node/sealed_frames_test\.cc",
    r"<gtest/|gmock": r"tests/",
    r"<benchmark/": r"tools/bench/",
    r"<toml": r"node/|tests/node/",
    r"<spdlog/": r"node/",
    r"<Spectra/": r"topology/|tests/topology/",
    r"<Random123/": r"topology/|tests/topology/",
    r"<utf8proc\.h|<iconv\.h": r"topology/utf8\.cc",
    r"<zlib": r"node/|tests/node/",
    r"<csv\.h|<bzlib\.h|<lzma\.h": r"node/data/",
    r"<zstd\.h": r"node/data/|node/network/cluster/network/column_transfer\.cc",
    r"<zip\.h": r"node/data/|tests/node/",
    r"<boost/(asio|beast)": r"node/runtime/web/|node/network/transport/proxy_call\.cc",
    r"<boost/program_options": r"node/|tools/|cuda/roofline|tests/",
    r"<boost/math": r"tools/model/",
    r"<cuda|<cublas": r"cuda/|tests/cuda/(stand_in/|device_calls)|examples/descent/",
}

# Headers that topology/ and consensus/ may not include: their results depend on arguments alone.
# A kernel or an objective may use threads inside.
IMPURE = (
    r"<(chrono|ctime|time\.h|random|fstream|filesystem|iostream|unistd\.h|sys/socket\.h"
    r"|thread|mutex|condition_variable|future)>"
)
PURE_EXCEPT = {
    r"consensus/(kernels|objectives)/": r"<(thread|mutex|condition_variable)>",
    r"consensus/program/pool": r"<mutex>",
}

# Threads have owners that join them, and locks have scopes.
DETACH = re.compile(r"(?<!executor_)(?<!executor\(\))(?:\.|->)detach\(\)|\bpthread_detach\(")
UNLOCK = re.compile(r"(?:\.|->)unlock\(\)")
MAY_DETACH = (
    "node/runtime/reports/console.cc",  # nothing interrupts a write to a full pipe
    "node/network/transport/threads.h",  # nor the lookup of a name
)
MAY_UNLOCK = (
    "consensus/objectives/hogwild.cc",  # the locks of all cache lines of a row
    "node/cli/forks.cc",  # the handlers of fork()
    "node/network/cluster/network_driver.cc",  # Unlocked, the scope for all others
)

# The fields of a contract comment. Each begins its own line.
FIELDS = "Source|Errors|Keeps|Requires|Cost|Threads|Shapes|Mixes"
MERGED_FIELD = re.compile(rf"(?://|#|^ *\*)[/#* ]*[^/#* ].*\b(?:{FIELDS}) {{2,}}\S")

# Written in halves, so that this file passes its own rule.
LEFTOVER = re.compile(r"\b(TO" r"DO|FIX" r"ME|XX" r"X|HA" r"CK)\b|^\s*#\s*if 0\b")
INCLUDE = re.compile(r'^\s*#\s*include\s+([<"][^>"]+[>"])')


def _lines(text):
    return enumerate(text.split("\n"), 1)


def project_files(root):
    """The path of every file that git tracks or would track; without git, of every file."""
    listed = subprocess.run(
        ["git", "-C", str(root), "ls-files", "-co", "--exclude-standard", "-z"],
        capture_output=True,
        check=False,
    )
    if listed.returncode == 0:
        names = listed.stdout.decode("utf-8").rstrip("\0").split("\0")
    else:
        names = [str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()]
    skipped = ("build/", "runs/", ".git/")
    return sorted(
        name for name in names if (root / name).is_file() and not name.startswith(skipped)
    )


def line_length(path, text):
    return [
        (n, f"{len(line)} columns, at most {COLUMNS}")
        for n, line in _lines(text)
        if len(line) > COLUMNS
    ]


def white_space(path, text):
    found = [(n, "a tab") for n, line in _lines(text) if "\t" in line]
    found += [(n, "white space at the end") for n, line in _lines(text) if line != line.rstrip()]
    if text and not text.endswith("\n"):
        found.append((text.count("\n") + 1, "no newline at the end"))
    return found


def leftovers(path, text):
    return [
        (n, "unfinished work: finish it, or open an issue")
        for n, line in _lines(text)
        if LEFTOVER.search(line)
    ]


def header_guard(path, text):
    if not path.endswith(".h"):
        return []
    if path.endswith("_body.h"):  # included several times on purpose
        return []
    code = re.sub(r"/\*.*?\*/|//[^\n]*", "", text, flags=re.DOTALL).strip()
    guarded = code.startswith(
        ("#pragma once", "#ifndef ")
    )  # the second for headers that C reads, too
    return [] if guarded else [(1, "a header must begin with #pragma once")]


def merged_fields(path, text):
    """A formatter that reflows comments merges contract fields into running text."""
    return [
        (n, "a field of the contract begins in the middle of this line: give it a line of its own")
        for n, line in _lines(text)
        if MERGED_FIELD.search(line)
    ]


def include_direction(path, text):
    """tools -> node -> cuda -> consensus -> topology. modules_test.py checks the modules inside."""
    layer = path.split("/")[0]
    if layer not in LAYERS:
        return []
    found = []
    for n, line in _lines(text):
        included = INCLUDE.match(line)
        if not included or included.group(1)[0] != '"':
            continue
        target = included.group(1)[1:].split("/")[0]
        if target in LAYERS and LAYERS.index(target) > LAYERS.index(layer):
            found.append((n, f"{layer}/ includes {target}/, which is above it"))
        if target == "..":
            found.append((n, "write the path from the project's root"))
    return found


def external_libraries(path, text):
    found = []
    for n, line in _lines(text):
        included = INCLUDE.match(line)
        if not included:
            continue
        for library, place in MAY_INCLUDE.items():
            name = included.group(1)
            if (
                name[0] == "<"
                and re.match(library if library[0] == "<" else "<" + library, name)
                and not re.match(place, path)
            ):
                found.append((n, f"only {place} may include {name}"))
                break
    return found


def pure_layers(path, text):
    if path.split("/")[0] not in ("topology", "consensus"):
        return []
    found = []
    for n, line in _lines(text):
        included = INCLUDE.match(line)
        if not included or not re.match(IMPURE, included.group(1)):
            continue
        allowed = any(
            re.match(place, path) and re.match(names, included.group(1))
            for place, names in PURE_EXCEPT.items()
        )
        if not allowed:
            found.append((n, f"{included.group(1)}: no clock, file, thread or randomness here"))
    return found


def owners_and_scopes(path, text):
    """Executors have a detach() of their own, which has nothing to do with threads."""
    if path.split("/")[0] not in LAYERS:
        return []
    rules = [
        (DETACH, MAY_DETACH, "a detached thread: let its owner join it"),
        (UNLOCK, MAY_UNLOCK, "an unlock by hand: use a scope, such as cluster::Unlocked"),
    ]
    return [
        (n, complaint)
        for pattern, exceptions, complaint in rules
        for n, line in _lines(text)
        if path not in exceptions and pattern.search(line.split("//")[0])
    ]


COMMON = (white_space, leftovers)
CPP = (
    line_length,
    merged_fields,
    include_direction,
    external_libraries,
    pure_layers,
    owners_and_scopes,
)
BY_KIND = {
    ".h": (header_guard, *CPP),
    ".cc": CPP,
    ".cu": CPP,
    ".c": CPP,
    ".py": (line_length, merged_fields),
    ".sh": (line_length,),
    ".md": (),
    ".cmake": (),
    ".toml": (),
    ".txt": (),
    ".yml": (),
}


def check(path, text, kind):
    """All complaints about one file as 'path:line: complaint'."""
    found = []
    for rule in COMMON + BY_KIND[kind]:
        found += rule(path, text)
    return [f"{path}:{n}: {complaint}" for n, complaint in sorted(found)]
