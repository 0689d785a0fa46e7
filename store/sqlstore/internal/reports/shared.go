package reports

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Shared joins the calls that the workers of a process make at the same moment. A store has one
// for all its Reporters. The zero value is ready for use.
type Shared struct {
	tallies   gather.Eager[tallyFilter, storage.Tally]
	consumers gather.Eager[struct{}, []yekbar.ConsumerStatus]

	clock        gather.Group[struct{}, time.Time]
	saves        gather.Group[[]storage.WorkerMinute, error]
	lastMinutes  gather.Group[minuteRange, []storage.WorkerMinute]
	pruneMinutes gather.Group[time.Time, bool]
	pruneLinks   gather.Group[int, int]
}
