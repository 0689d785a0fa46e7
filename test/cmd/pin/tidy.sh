#!/bin/sh
# make lint-modules runs this. Each module must be tidy, so that it requires all that it imports.
# If the head is pinned, it is checked as users get it. Otherwise a copy of its go.mod names the
# folders of the libraries.
set -euf
. "$(dirname "$0")/modules.sh"

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
folders=''
sh "$(dirname "$0")/pin.sh" check 2>/dev/null || folders=$libraries
fetch_from_head

for m in $modules; do
	echo "module: $m"
	set --
	if [ -n "$folders" ] && [ "$m" != . ]; then
		set -- -modfile "$copy/go.mod"
		cp "$m/go.mod" "$copy"
		sed "\|^$yekbar|d" "$m/go.sum" >"$copy/go.sum"
		for l in $folders; do go mod edit -replace "$yekbar${l#.}=$PWD/$l" "$copy/go.mod"; done
	fi
	go -C "$m" mod tidy "$@" -diff || fail "$m is not tidy; make these changes to its go.mod and go.sum"
done
