package operate

import "testing"

// A name, an ID or a value that begins with a dash must not be taken for a flag.
func TestCommandLines(t *testing.T) {
	for want, c := range map[string]Command{
		"yekbar audit --schema s":                           Run("audit", "").Set("--error", ""),
		"yekbar dead show c 'a b' --schema s":               Run("dead show", "c", "a b"),
		"yekbar dead list --cause 7 --schema s -- -c":       Run("dead list", "-c").Set("--cause", "7"),
		"yekbar outbox list --topic=-t --schema s":          Run("outbox list").Set("--topic", "-t"),
		"yekbar dead restore c --yes --schema s -- 1 --all": {Name: "dead restore", Args: []string{"c"}, IDs: []string{"1", "--all"}, Flags: []string{"--yes"}},
	} {
		if got := c.Line(" --schema s"); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
