package operate

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
)

// A RestoreAlarm says that a worker has found that the database has lost claims.
type RestoreAlarm struct {
	Consumer string `json:"consumer"`
	FoundAt  Time   `json:"found_at"`
	Text     string `json:"text"`
	Mend     string `json:"mend"`
}

// restoreAlarm returns one open alarm, or nil. One is enough, because a restore hits all
// consumers. During a recovery it returns nil, because the recovery names the next step.
func (o *Operator) restoreAlarm(ctx context.Context, standstills []Standstill) (*RestoreAlarm, error) {
	if slices.ContainsFunc(standstills, func(s Standstill) bool { return s.Subject == recovery.Recover }) {
		return nil, nil
	}

	all, now, err := settings.Read(ctx, o.can.Settings)
	for _, name := range sortedKeys(all) {
		s := all[name]
		if report, recent := s.Loss(now); recent && s.AlarmIsOpen() {
			return &RestoreAlarm{Consumer: name, FoundAt: Time{s.LostAt}, Text: report.Text, Mend: report.Mend}, nil
		}
	}
	return nil, err
}
