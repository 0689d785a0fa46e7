package operate

import "strings"

// nearest returns the name that is most similar to the given one, for "did you
// mean". It returns "" if none is similar.
func nearest(name string, names []string) string {
	best, least := "", 1+max(2, len(name)/3)
	for _, n := range names {
		distance := editDistance(strings.ToLower(name), strings.ToLower(n))
		if distance >= least && (strings.HasPrefix(n, name) || strings.HasPrefix(name, n)) {
			distance = least - 1
		}
		if distance < least {
			best, least = n, distance
		}
	}
	return best
}

// editDistance is the Levenshtein distance in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
