package outbox

import (
	"github.com/yekbar-go/yekbar/internal/parts/chosenids"
	"github.com/yekbar-go/yekbar/internal/run/weakmap"
)

// A history has the IDs that this process has lately added to the outbox of one store. Published
// rows are deleted, so the database can't tell that an ID is used twice.
type history struct {
	transactions weakmap.Map[additions]             // by Session.Transaction; see id_reused.go
	borrowers    chosenids.Recent[chosenids.Author] // see id_chosen.go
	senders      chosenids.Recent[sender]           // likewise
}

// histories has the history of each store, by its Bell. So a program that makes an Outbox for each
// of its consumers has one history.
var histories weakmap.Map[history]
