#!/bin/sh
# Users get the libraries at the commit that the go.mod files require: the pin. "pin.sh check"
# fails if a library has changed since. "pin.sh commit", which make pin runs, requires HEAD
# instead and commits that.
set -euf
. "$(dirname "$0")/modules.sh"

# git_shipped COMMAND… runs git on the libraries' files. Any file may be embedded, so all
# count, except those that are known to be in no user's program.
git_shipped() {
	git "$@" -- . $(printf ':!%s\n' $private $program) ':!*_test.go' ':!*/testdata/*' ':!*/README.md' ':(exclude,glob)*.md' \
		':!docs' ':!packaging' ':!.?*' ':!Makefile' ':!compose.yaml' ':!go.work*' ':!*/go.sum'
}

# changed COMMIT [COMMIT] prints the files that differ. -I ignores the pin itself.
changed() {
	git_shipped diff --no-color --no-ext-diff --no-prefix --no-renames -I "^(require |	)$yekbar[^ ]* v" "$@" | sed -n 's/^diff --git .* //p'
}

# A version is a tag, or ends with a commit.
pins=$(for m in $libraries $program; do required "$m"; done | sed -E 's/.* //; s/.*[0-9]{14}-([0-9a-f]{12})$/\1/' | sort -u)
test -n "$pins" || fail "pin: no go.mod requires $yekbar"
for pin in $pins; do
	git merge-base --is-ancestor "$pin" HEAD 2>/dev/null || fail "NOT PINNED: the modules require $pin, which is not in the history of HEAD." \
		"Fetch all commits and tags of main. After a rebase, drop the commits that pin a rewritten one, and run make pin."
done
stale=$(for pin in $pins; do changed "$pin" HEAD && changed "$pin"; done | sort -u | sed 's/^/    /')

if [ "$1" = check ]; then
	test -z "$stale" || fail "NOT PINNED: users get the libraries at $(echo $pins), and these files have changed since:" "$stale" \
		"Commit them, and run make pin. A single stage, such as .ci/run test, needs no pin."
	exit
fi

files=$(for m in $modules; do git ls-files "$m/go.mod" "$m/go.sum"; done)
# A new file at the top that is not Go code is somebody's log or note.
uncommitted=$({
	git_shipped status --porcelain | awk '!/^\?\? / || /\/|\.go$/'
	git status --porcelain -- $files
} | sort -u)
test -z "$uncommitted" || fail "pin: go.mod can only require what is committed; commit these first:" "$uncommitted"
if [ -z "$stale" ]; then
	echo "pin: nothing to do: no library has changed since" $pins
	exit
fi
for pin in $pins; do
	case $pin in v*) continue ;; esac
	test "$(git log -1 --format=%ct)" -gt "$(git log -1 --format=%ct "$pin")" ||
		fail "pin: HEAD must have a later date than commit $pin, which is required at the moment, because go chooses the later one; check the clock, then make another commit"
done

trap 'git checkout --quiet HEAD -- $files' EXIT # undoes changes that a failure has left incomplete
trap 'exit 130' INT TERM
head=$(git rev-parse --short=12 HEAD)
fetch_from_head
require "$head" $modules
tidy $libraries $program
GOWORK='' go mod download # adds missing lines to go.work.sum

git commit --quiet -m "Pin the libraries to commit $head" -m "Users get the libraries as they are at that commit." -- $files go.work.sum
echo "pin: all modules require the libraries at commit $head"
