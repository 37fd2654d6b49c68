#!/usr/bin/env bash
# manual.sh STARLING DIR: writes completion files and, where help2man and lowdown are installed, man
# pages. Every text comes from the programs and from docs/.
set -euo pipefail
starling=$1 out=$2
docs=$(dirname "$0")/../docs
rm -rf "$out"
mkdir -p "$out"/{man/man1,man/man5,bash-completion/completions,zsh/vendor-completions}
mkdir -p "$out/fish/vendor_completions.d"
"$starling" completion bash >"$out/bash-completion/completions/starling"
"$starling" completion zsh >"$out/zsh/vendor-completions/_starling"
"$starling" completion fish >"$out/fish/vendor_completions.d/starling.fish"

if ! command -v help2man >/dev/null || ! command -v lowdown >/dev/null; then
  echo "no man pages: help2man or lowdown is missing (tools/install-deps --packages)" >&2
  exit
fi
scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT
version=$("$starling" --version | awk '{print $2; exit}')

# page NAME SUMMARY [SUBCOMMAND]: help2man starts a program of that name, and looks for "Usage:".
page() {
  printf '#!/bin/sh\n"%s" %s --help | sed "s/^usage:/Usage:/"\n' "$starling" "$3" >"$scratch/$1"
  chmod +x "$scratch/$1"
  help2man --no-info --name="$2" --version-string="$1 $version" "$scratch/$1" >"$out/man/man1/$1.1"
}
page starling "$("$starling" help | head -n 1)" ""
"$starling" help | sed -n 's/^  \([a-z]\+\) \+/\1 /p' | while read -r name summary; do
  case $name in help | completion) ;; *) page "starling-$name" "$summary" "$name" ;; esac
done

# A terminal is too narrow for the table of keys, and it cannot follow links.
"$starling" help keys | sed 's/^/    /' >"$scratch/keys"
sed -e "/^<!-- keys -->/r $scratch/keys" -e '/^<!-- keys -->/,/^<!-- \/keys -->/d' \
  "$docs/reference/configuration.md" | sed -Ez 's/\[([^][]+)\]\([^()]*\)/\1/g' |
  lowdown -s -tman -M title=starling.toml -M section=5 -M "source=Starling $version" \
    >"$out/man/man5/starling.toml.5"
