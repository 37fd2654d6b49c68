"""The files of a fit, in the folder of its node."""

MODEL, FORMULA, REPORT = "model.safetensors", "formula.json", "report.html"
DESCRIPTION = "description.json"
