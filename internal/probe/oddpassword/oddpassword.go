// Package oddpassword makes passwords with the characters that people forget to escape in a URL, and
// finds their parts in a text.
package oddpassword

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// All returns n passwords, which are the same in each run. Each has random words with one special
// character or escape between them. So a misread password gives no empty host and no IP address.
func All(n int) []string {
	specials := []string{"@", "@", "@", "/", "/", "/", "%", "%", "%41", "?", "#", ":", "&", "=", ",", " ", "'", `\`, "[", "]", "+", "é"}
	random := rand.New(rand.NewPCG(1, 2))

	all := []string{"qzkwvx", "qzkwvx@jxqzwk/vzqxjw%kqjzxv", "54321/qzkwvx", "qzkwvx jxqzwk"}
	for len(all) < n {
		password := word(random)
		for range 1 + random.IntN(4) {
			password += specials[random.IntN(len(specials))] + word(random)
		}
		all = append(all, password)
	}
	return all
}

func word(random *rand.Rand) string {
	const rare = "jkqvwxz"
	letters := make([]byte, 6)
	for i := range letters {
		letters[i] = rare[random.IntN(len(rare))]
	}
	return string(letters)
}

var part = regexp.MustCompile(`[a-z]{6}|\d{5}|%[a-z]{2}`)

// PartIn returns a part of the password that the text has, or "".
func PartIn(text, password string) string {
	for _, p := range part.FindAllString(password, -1) {
		if strings.Contains(text, p) {
			return p
		}
	}
	return ""
}
