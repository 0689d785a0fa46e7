package terminal

import (
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// Versions prints the versions of entities, unless err is set. It returns err.
func (p *Printer) Versions(v operate.Versions, err error) error {
	if err != nil || p.Object(v) {
		return err
	}
	if len(v.Entities) == 0 {
		p.Say("%s has no versions of entities; only a consumer with Config.Entity keeps them", words.ShellQuote(v.Consumer))
	}
	for _, e := range v.Entities {
		by := "a reset"
		if e.MessageID != "" {
			by = "message " + words.ShellQuote(e.MessageID)
		}
		p.Say("%s  version %s", words.ShellQuote(e.Entity), e.Version)
		p.Say("    since %s, by %s", words.Time(e.At.Time), by)
	}
	if v.More {
		p.Note("there are more; name an entity, or raise --limit")
	}
	return nil
}
