# The scripts of this folder read this file, at the top of a clone. Users get the public modules:
# the libraries and the program. The private modules use the folders of the others.

yekbar=github.com/yekbar-go/yekbar
modules=$(git ls-files go.mod '*/go.mod' ':!*/testdata/*' | sed 's|^|./|; s|/go.mod$||')
private=$(echo "$modules" | grep -E '^\./(bench|examples|test)(/|$)')
program=./cmd/yekbar
libraries=$(echo "$modules" | grep -vxF -e "$private" -e "$program")

fail() {
	printf '%s\n' "$@" >&2
	exit 1
}

# fetch_from REPOSITORY lets go download Yekbar from there: its commits may exist nowhere else.
fetch_from() {
	GOPRIVATE="github.com/yekbar-go,$(go env GOPRIVATE)"
	export GOWORK=off GOPRIVATE GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.$1.insteadOf" GIT_CONFIG_VALUE_0="https://$yekbar"
}

# fetch_from_head uses a bare repository that shares this clone's objects. Its branch main is
# HEAD: go needs a branch, and a clone made by CI may have none.
fetch_from_head() {
	git init --quiet --bare bin/yekbar.git
	git rev-parse --path-format=absolute --git-path objects >bin/yekbar.git/objects/info/alternates
	git -C bin/yekbar.git fetch --quiet --prune "$PWD" '+refs/tags/*:refs/tags/*'
	git -C bin/yekbar.git update-ref refs/heads/main "$(git rev-parse HEAD)"
	fetch_from "$PWD/bin/yekbar.git"
}

# required MODULE prints the path and the version of each of our public modules that it requires.
required() {
	sed -nE "\#^	$yekbar/test #d; s#^(require |	)($yekbar(/[^ ]+)?) (v[^ ]+).*#\2 \4#p" "$1/go.mod"
}

# require REVISION MODULE… makes the modules require ours at a commit or a version.
require() {
	revision=$1
	shift
	for m; do
		queries=$(required "$m" | sed "s/ .*/@$revision/")
		test -n "$queries" || continue
		flags=$(go list -m -f '-require={{.Path}}@{{.Version}}' $queries)
		go -C "$m" mod edit $flags
	done
}

tidy() {
	for m; do go -C "$m" mod tidy; done
}
