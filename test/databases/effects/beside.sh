#!/usr/bin/env bash
# Runs BenchmarkPerform on pgxstore, in turns with an earlier commit. It prints each round,
# and the medians. A ratio is this tree's rate divided by that of the commit.
#
#     test/databases/effects/beside.sh COMMIT [ROUNDS]
#
# YEKBAR_TEST_POSTGRES should name a server with fsync on. With BINARIES=FOLDER the two
# programs are kept there, and those that exist are not built again.
set -euo pipefail
commit=${1:?name a commit} rounds=${2:-5}
cd "$(dirname "$0")"
root=$(git rev-parse --show-toplevel)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
binaries=${BINARIES:-$scratch}

if [ ! -x "$binaries/$commit.test" ]; then
	mkdir "$scratch/tree"
	git -C "$root" archive "$commit" | tar -x -C "$scratch/tree"
	# Both measure with the same code. The commit also gets the packages that it has under other names.
	for folder in $(go list -deps -test -f '{{if not .ForTest}}{{.Dir}}{{end}}' . | sed -n "s|^$root/||p" | sort -u); do
		[[ $folder == test/* || $folder == */proxy || ! -d $scratch/tree/$folder ]] || continue
		rm -rf "${scratch:?}/tree/$folder"
		mkdir -p "$scratch/tree/$folder"
		cp -R "$root/$folder/." "$scratch/tree/$folder"
	done
	go test -C "$scratch/tree" -c -o "$binaries/$commit.test" ./test/databases/effects
fi
[ -x "$binaries/tree.test" ] || go test -c -o "$binaries/tree.test" .

# measure PROGRAM CASE prints effects a second, round trips per effect, and the share of the limit.
measure() {
	"$binaries/$1.test" -test.run '^$' -test.bench "Perform/^$2\$/^pgxstore\$" -test.benchtime 1x >"$scratch/output" || { cat "$scratch/output" >&2; exit 1; }
	awk '/effects\/s/ { for (i = 2; i <= NF; i++) v[$i] = $(i - 1); print v["effects/s"], v["trips/effect"], v["of-limit"] + 0; found = 1 }
		END { exit !found }' "$scratch/output"
}

for ((round = 1; round <= rounds; round++)); do
	for name in loopback database-1ms call-50ms; do
		if ((round % 2)); then
			before=$(measure "$commit" $name)
			after=$(measure tree $name)
		else
			after=$(measure tree $name)
			before=$(measure "$commit" $name)
		fi
		echo "$name $before $after" | awk '{ print $0, $5 / $2 }' | tee -a "$scratch/rounds"
	done
done

# sorted CASE COLUMN prints a column of all rounds.
sorted() { awk -v name="$1" -v column="$2" '$1 == name { print $column }' "$scratch/rounds" | sort -g; }
median() { sorted "$@" | awk '{ v[NR] = $1 } END { print (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }

echo "medians of $rounds rounds; $commit, then this tree"
for name in loopback database-1ms call-50ms; do
	printf '%-12s %5.0f, %5.0f a second; %5.2f, %4.2f round trips; ratio %.2f (%.2f to %.2f)\n' $name \
		"$(median $name 2)" "$(median $name 5)" "$(median $name 3)" "$(median $name 6)" \
		"$(median $name 8)" "$(sorted $name 8 | sed -n 1p)" "$(sorted $name 8 | sed -n '$p')"
done
printf 'call-50ms     %.2f, %.2f of the limit\n' "$(median call-50ms 4)" "$(median call-50ms 7)"
