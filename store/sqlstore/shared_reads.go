package sqlstore

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/reports"
)

// sharedReads joins the reads that the workers of a process make at the same moment.
type sharedReads struct {
	reports  reports.Shared
	checks   gather.Group[struct{}, struct{}]
	claims   gather.Group[[]trail.ClaimKey, claimsByKey]
	risks    gather.Group[struct{}, []yekbar.Warning]
	settings gather.Eager[struct{}, storedSettings]
}
