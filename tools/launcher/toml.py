"""Reads TOML. Python has tomllib since 3.11; before, the same code is the package tomli."""

import sys

__all__ = ["tomllib"]

if sys.version_info >= (3, 11):
    import tomllib
else:
    try:
        import tomli as tomllib
    except ImportError:
        sys.exit(f"Starling needs the package tomli, because {sys.executable} is Python 3.10; "
                 "install it with pip, or python3-tomli with apt")
