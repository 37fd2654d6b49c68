"""How the user starts this Starling and its Python, for commands that we print.

A printed command must work as it stands. But `starling` may be missing from the PATH, as in the
source code, and `python3` may be another Python than the one that has our package.
"""

import os
import pathlib
import shlex
import shutil
import sys


def _on_path(name: str) -> pathlib.Path | None:
    found = shutil.which(name)
    return pathlib.Path(found).absolute() if found else None


def _is_from_pip(programs: pathlib.Path) -> bool:
    return (programs.parent / "__main__.py").is_file()


def _python() -> str:
    # Not by the file that it links to: the Python of each virtual environment is such a link.
    same = _on_path("python3") == pathlib.Path(sys.executable).with_name("python3")
    return "python3" if same else shlex.quote(sys.executable)


def starling_command(programs: pathlib.Path) -> str:
    """The words that start the `starling` in this folder."""
    found, own = _on_path("starling"), programs / "starling"
    if _is_from_pip(programs):  # its command is a script, which also names the Python
        beside = found is not None and found.parent == pathlib.Path(sys.executable).parent
        return "starling" if beside else f"{_python()} -m starling"
    if found and found.resolve() == own.resolve():
        return "starling"
    return shlex.quote(str(own.absolute()))


def python_command(programs: pathlib.Path) -> str:
    """The words that start a Python which imports the package of the Starling in this folder."""
    known = {os.path.realpath(folder) for folder in sys.path}
    for place in ("python", "lib/python3/dist-packages"):  # a build folder; an installation
        folder = (programs.parent / place).resolve()
        if (folder / "starling").is_dir() and str(folder) not in known:
            return f"PYTHONPATH={shlex.quote(str(folder))} {_python()}"
    return _python()
