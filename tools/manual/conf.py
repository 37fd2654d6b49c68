"""The settings of Sphinx. tools/build-site passes this folder to it."""

import pathlib
import re

_BUILD_FILE = (pathlib.Path(__file__).resolve().parents[2] / "CMakeLists.txt").read_text("utf-8")

project = "Starling"
release = re.findall(r"project\(starling\s+VERSION ([\d.]+)", _BUILD_FILE, re.IGNORECASE)[0]
extensions = ["myst_parser"]
myst_heading_anchors = 6  # with the names that GitHub gives them
smartquotes = False  # it would turn --set into a dash
highlight_language = "text"

html_theme = "furo"
html_title = f"Starling {release}"
html_static_path = ["static"]
html_css_files = ["starling.css"]
html_copy_source = False
html_use_index = False
html_show_copyright = False
