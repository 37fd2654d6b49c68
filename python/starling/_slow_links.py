"""What `attach(..., slow_links=True)` selects. docs/internals/benchmarks.md measures it."""

EVERY: int = 4
FRAGMENTS: int = 2
SETTINGS: dict[str, object] = {
    "shared.compression.codec": "sparse",
    "shared.compression.keep": 0.05,
    "shared.compression.bits": 1,
}
