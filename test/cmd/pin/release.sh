#!/bin/sh
# "release.sh VERSION", which make release runs, writes the version into the modules and the
# changelog, commits, and tags each public module. It pushes nothing.
set -euf
. "$(dirname "$0")/modules.sh"

version=${1:-}
number='(0|[1-9][0-9]*)'
echo "$version" | grep -qEx "v[01]\.$number\.$number(-(alpha|beta|rc)\.$number)?" ||
	fail "release: \"$version\" is not a version such as v0.3.0 or v1.0.0-rc.1; run make release VERSION=v0.3.0" \
		"Versions from v2 need new module paths."

# tags MODULE… prints the tag by which go finds each module's version.
tags() {
	for m; do echo "$m/$version" | cut -c3-; done
}
all=$(tags $libraries $program)

test "$(git branch --show-current)" = main || fail "release: releases are made from the branch main; switch to it"
test -z "$(git status --porcelain)" || fail "release: commit or remove these changes first:" "$(git status --porcelain)"
test -z "$(git tag --list $all)" || fail "release: $version has tags already, and a release never changes; choose a later version"
grep -qx '## Unreleased' CHANGELOG.md || fail 'release: CHANGELOG.md has no section "## Unreleased"; say there what is new'
GIT_AUTHOR_NAME=$(git var GIT_COMMITTER_IDENT | sed 's/ <.*//')
GIT_AUTHOR_EMAIL=$(git var GIT_COMMITTER_IDENT | sed 's/.*<//; s/>.*//')
export GIT_AUTHOR_NAME GIT_AUTHOR_EMAIL GIT_COMMITTER_NAME="$GIT_AUTHOR_NAME" GIT_COMMITTER_EMAIL="$GIT_AUTHOR_EMAIL"

# The work happens in a clone with its own module cache, so a failure leaves nothing behind.
# go would otherwise remember the checksum of a version that was never released.
origin=$PWD scratch=$(mktemp -d)
trap 'chmod -R u+w "$scratch"; rm -rf "$scratch"' EXIT
trap 'exit 130' INT TERM
GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
export GOPROXY GOMODCACHE="$scratch/modules"
git clone --quiet --shared . "$scratch/yekbar"
cd "$scratch/yekbar"
fetch_from "$PWD"

# tag MODULE… adds all changes to the release's commit, and tags it for these modules.
tag() {
	git commit --quiet --all --amend --no-edit
	for name in $(tags "$@"); do git tag --force --annotate -m "Release $version" "$name" >/dev/null; done
}

# Modules of earlier releases must not compile with this one: see internal/run/samerelease.
constant=UpgradeAllYekbarModulesTogether
count=$(sed -n "s/^const $constant\([0-9]*\) .*/\1/p" internal/run/samerelease/samerelease.go)
for file in $(git grep -l "$constant$count" -- '*.go'); do
	sed "s/$constant$count/$constant$((count + 1))/" "$origin/$file" >"$file"
done

sed "s/^## Unreleased\$/## $version ($(date -u +%F))/" "$origin/CHANGELOG.md" >CHANGELOG.md
git commit --quiet --all -m "Release $version" -m "All modules require one another at this version."
tag .
latest=$(git -c versionsort.suffix=- tag --list --sort=version:refname 'v[0-9]*' | tail -n 1)
test "$latest" = "$version" || fail "release: $version comes before the release $latest; choose a later version"

# A go.sum has the checksums of the modules that it requires, so these are tagged first. A
# checksum covers only its module's own files, and stays the same when its tag moves on.
require "$version" $libraries
tidy $libraries
tag $libraries
require "$version" $program $private
tidy $program
tag $libraries $program

cd "$origin"
git fetch --quiet --no-tags "$scratch/yekbar" main
git merge --quiet --ff-only FETCH_HEAD
git fetch --quiet --atomic --no-tags "$scratch/yekbar" $(printf 'tag %s\n' $all)
echo "release: $version is committed and tagged. To publish it: git push --atomic --follow-tags origin main"
echo 'Then add it to the checks: see "Make a release" in CONTRIBUTING.md.'
